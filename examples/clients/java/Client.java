// Publishes over HTTP and the WebSocket API using only the JDK. Usage: java Client.java API_URL CHANNEL TEXT
import module java.net.http;

final Pattern COUNTS = Pattern.compile("\"delivered\":(\\d+),\"failed\":(\\d+)");
final HttpClient http = HttpClient.newBuilder().connectTimeout(Duration.ofSeconds(10)).build();

void main(String[] args) throws Exception {
  var params = """
      {"channel":%s,"data":%s}""".formatted(quote(args[1]), quote(args[2]));
  print("http", overHttp(args[0], params));
  print("websocket", overWebSocket(args[0], params));
}

String overHttp(String api, String params) throws Exception {
  var request =
      HttpRequest.newBuilder(URI.create(api + "/v2/publish"))
          .timeout(Duration.ofSeconds(10))
          .header("Content-Type", "application/json")
          .POST(HttpRequest.BodyPublishers.ofString(params));
  if (authorization() != null) request.header("Authorization", authorization());
  return http.send(request.build(), HttpResponse.BodyHandlers.ofString()).body();
}

String overWebSocket(String api, String params) throws Exception {
  var response = new CompletableFuture<String>();
  var builder = http.newWebSocketBuilder();
  if (authorization() != null) builder.header("Authorization", authorization());
  var socket =
      builder
          .buildAsync(URI.create(api.replaceFirst("http", "ws") + "/ws/v2"), new FirstMessage(response))
          .get(10, TimeUnit.SECONDS);
  // The WebSocket API is JSON-RPC 2.0. Requests can be concurrent, and each response has the ID of its request.
  var call = """
      {"jsonrpc":"2.0","id":1,"method":"publish","params":%s}""".formatted(params);
  socket.sendText(call, true);
  var text = response.get(10, TimeUnit.SECONDS);
  socket.sendClose(WebSocket.NORMAL_CLOSURE, "").get(10, TimeUnit.SECONDS);
  return text;
}

/** Completes a future with the first complete text message. */
static class FirstMessage implements WebSocket.Listener {
  private final StringBuilder text = new StringBuilder();
  private final CompletableFuture<String> response;

  FirstMessage(CompletableFuture<String> response) {
    this.response = response;
  }

  @Override
  public CompletionStage<?> onText(WebSocket socket, CharSequence part, boolean last) {
    text.append(part);
    if (last) response.complete(text.toString());
    socket.request(1);
    return null;
  }

  @Override
  public void onError(WebSocket socket, Throwable error) {
    response.completeExceptionally(error);
  }
}

String authorization() {
  var user = System.getenv("LUMESH_USER");
  if (user == null || user.isEmpty()) return null;
  return "Basic " + Base64.getEncoder().encodeToString(user.getBytes(StandardCharsets.UTF_8));
}

/** Quotes a JSON string. In a real application, use a JSON library. */
String quote(String text) {
  var json = new StringBuilder("\"");
  for (char c : text.toCharArray()) {
    if (c == '"' || c == '\\') json.append('\\').append(c);
    else if (c < ' ') json.append("\\u%04x".formatted((int) c));
    else json.append(c);
  }
  return json.append('"').toString();
}

void print(String transport, String response) {
  var counts = COUNTS.matcher(response);
  if (!counts.find()) {
    System.err.println("publish failed: " + response);
    System.exit(1);
  }
  IO.println(transport + ": success " + counts.group(1) + ", fail " + counts.group(2));
}
