// Publishes over HTTP and the WebSocket API. Usage: dotnet run Client.cs API_URL CHANNEL TEXT
// Ahead-of-time compilation would download packages and disable the serialization of anonymous types.
#:property PublishAot=false
using System.Net.Http.Json;
using System.Net.WebSockets;
using System.Text;
using System.Text.Json;

var api = args[0];
var publication = new { channel = args[1], data = args[2] };
var user = Environment.GetEnvironmentVariable("LUMESH_USER");
var authorization = string.IsNullOrEmpty(user) ? null : "Basic " + Convert.ToBase64String(Encoding.UTF8.GetBytes(user));
using var timeout = new CancellationTokenSource(TimeSpan.FromSeconds(30));

Print("http", await OverHttp());
Print("websocket", await OverWebSocket());

async Task<JsonElement> OverHttp()
{
    using var client = new HttpClient();
    if (authorization != null) client.DefaultRequestHeaders.Add("Authorization", authorization);
    using var response = await client.PostAsJsonAsync($"{api}/v2/publish", publication, timeout.Token);
    var body = await response.Content.ReadAsStringAsync(timeout.Token);
    if (!response.IsSuccessStatusCode) throw new InvalidOperationException($"publish failed: {body}");
    return JsonElement.Parse(body);
}

async Task<JsonElement> OverWebSocket()
{
    using var socket = new ClientWebSocket();
    if (authorization != null) socket.Options.SetRequestHeader("Authorization", authorization);
    await socket.ConnectAsync(new Uri($"ws{api["http".Length..]}/ws/v2"), timeout.Token);
    // The WebSocket API is JSON-RPC 2.0. Requests can be concurrent, and each response has the ID of its request.
    var request = new { jsonrpc = "2.0", id = 1, method = "publish", @params = publication };
    await socket.SendAsync(JsonSerializer.SerializeToUtf8Bytes(request), WebSocketMessageType.Text, true, timeout.Token);
    using var message = WebSocketStream.CreateReadableMessageStream(socket);
    var response = await JsonSerializer.DeserializeAsync<JsonElement>(message, cancellationToken: timeout.Token);
    await socket.CloseAsync(WebSocketCloseStatus.NormalClosure, null, timeout.Token);
    if (response.TryGetProperty("error", out var error)) throw new InvalidOperationException($"publish failed: {error}");
    return response.GetProperty("result");
}

static void Print(string transport, JsonElement result) =>
    Console.WriteLine($"{transport}: success {result.GetProperty("delivered")}, fail {result.GetProperty("failed")}");
