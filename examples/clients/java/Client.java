import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse.BodyHandlers;
import java.net.http.WebSocket;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.Base64;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.TimeUnit;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** Publishes over HTTP and the WebSocket API using only the JDK. Usage: java Client.java API_URL CHANNEL TEXT */
public class Client {
  private static final Pattern COUNTS = Pattern.compile("\"delivered\":(\\d+),\"failed\":(\\d+)");

  private final HttpClient http = HttpClient.newBuilder().connectTimeout(Duration.ofSeconds(10)).build();
  private final String api;

  private Client(String api) {
    this.api = api;
  }

  public static void main(String[] args) throws Exception {
    Client client = new Client(args[0]);
    String params = "{\"channel\":" + quote(args[1]) + ",\"data\":" + quote(args[2]) + "}";
    print("http", client.overHttp(params));
    print("websocket", client.overWebSocket(params));
  }

  private String overHttp(String params) throws Exception {
    HttpRequest.Builder request =
        HttpRequest.newBuilder(URI.create(api + "/v2/publish"))
            .timeout(Duration.ofSeconds(10))
            .header("Content-Type", "application/json")
            .POST(HttpRequest.BodyPublishers.ofString(params));
    if (authorization() != null) request.header("Authorization", authorization());
    return http.send(request.build(), BodyHandlers.ofString()).body();
  }

  private String overWebSocket(String params) throws Exception {
    CompletableFuture<String> response = new CompletableFuture<>();
    WebSocket.Builder builder = http.newWebSocketBuilder();
    if (authorization() != null) builder.header("Authorization", authorization());
    WebSocket socket =
        builder
            .buildAsync(URI.create(api.replaceFirst("http", "ws") + "/ws/v2"), new FirstMessage(response))
            .get(10, TimeUnit.SECONDS);
    // The WebSocket API is JSON-RPC 2.0. Requests can be concurrent, and each response has the ID of its request.
    socket.sendText("{\"jsonrpc\":\"2.0\",\"id\":1,\"method\":\"publish\",\"params\":" + params + "}", true);
    String text = response.get(10, TimeUnit.SECONDS);
    socket.sendClose(WebSocket.NORMAL_CLOSURE, "").get(10, TimeUnit.SECONDS);
    return text;
  }

  /** Completes a future with the first complete text message. */
  private static class FirstMessage implements WebSocket.Listener {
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

  private static String authorization() {
    String user = System.getenv("LUMESH_USER");
    if (user == null || user.isEmpty()) return null;
    return "Basic " + Base64.getEncoder().encodeToString(user.getBytes(StandardCharsets.UTF_8));
  }

  /** Quotes a JSON string. In a real application, use a JSON library. */
  private static String quote(String text) {
    StringBuilder json = new StringBuilder("\"");
    for (char c : text.toCharArray()) {
      if (c == '"' || c == '\\') json.append('\\').append(c);
      else if (c < ' ') json.append(String.format("\\u%04x", (int) c));
      else json.append(c);
    }
    return json.append('"').toString();
  }

  private static void print(String transport, String response) {
    Matcher counts = COUNTS.matcher(response);
    if (!counts.find()) {
      System.err.println("publish failed: " + response);
      System.exit(1);
    }
    System.out.println(transport + ": success " + counts.group(1) + ", fail " + counts.group(2));
  }
}
