import com.google.gson.*;
import org.openapitools.client.*;

/** Calls the generated Java client. calls.ts describes the input and output. */
void main(String[] args) throws Exception {
  var client = new ApiClient().setBasePath(args[0]).setReadTimeout(0);
  client.setBearerToken(args[1]);
  var gson = JSON.getGson();
  for (String line; (line = IO.readln()) != null; ) {
    var call = JsonParser.parseString(line).getAsJsonObject();
    var api = Class.forName("org.openapitools.client.api." + call.get("api").getAsString() + "Api");
    var name = call.get("operation").getAsString();
    var method = Arrays.stream(api.getMethods()).filter(one -> one.getName().equalsIgnoreCase(name)).findAny().get();
    try {
      var values = new ArrayList<Object>();
      for (var argument : call.getAsJsonArray("args")) {
        var value = argument.getAsJsonObject().get("value");
        values.add(gson.fromJson(value, method.getParameterTypes()[values.size()]));
      }
      var result = method.invoke(api.getConstructor(ApiClient.class).newInstance(client), values.toArray());
      IO.println(gson.toJson(Map.of("result", result)));
    } catch (InvocationTargetException error) {
      IO.println(gson.toJson(Map.of("error", error.getCause().toString())));
    }
  }
}
