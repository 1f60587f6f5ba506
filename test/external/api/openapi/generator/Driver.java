import com.google.gson.*;
import java.lang.reflect.*;
import java.util.*;
import org.openapitools.client.*;

/** Calls the generated Java client. calls.ts describes the input and output. */
public class Driver {
  public static void main(String[] args) throws Exception {
    var client = new ApiClient().setBasePath(args[0]).setReadTimeout(0);
    client.setBearerToken(args[1]);
    var gson = JSON.getGson();
    for (var lines = new Scanner(System.in); lines.hasNextLine(); ) {
      var call = JsonParser.parseString(lines.nextLine()).getAsJsonObject();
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
        System.out.println(gson.toJson(Map.of("result", result)));
      } catch (InvocationTargetException error) {
        System.out.println(gson.toJson(Map.of("error", error.getCause().toString())));
      }
    }
  }
}
