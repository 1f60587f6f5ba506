import module java.base;

import com.pusher.client.PusherOptions;
import com.pusher.client.channel.PresenceChannel;
import com.pusher.client.channel.PresenceChannelEventListener;
import com.pusher.client.channel.PusherEvent;
import com.pusher.client.channel.User;
import com.pusher.client.connection.ConnectionEventListener;
import com.pusher.client.connection.ConnectionStateChange;
import com.pusher.rest.Pusher;
import com.pusher.rest.data.Event;
import com.pusher.rest.data.PresenceUser;
import com.pusher.rest.data.Result;

/** Uses Pusher's Java SDK and client against a local node, and prints one line for each result. */
public class Check implements PresenceChannelEventListener, ConnectionEventListener {
  private final BlockingQueue<String> seen = new LinkedBlockingQueue<>();

  /** The arguments are the port, the app's ID, key and secret, and the key, signature and body of a webhook request. */
  void main(String[] args) throws Exception {
    Pusher sdk = new Pusher(args[1], args[2], args[3]);
    sdk.setHost("127.0.0.1:" + args[0]);
    sdk.setEncrypted(false);
    int port = Integer.parseInt(args[0]);
    PusherOptions options = new PusherOptions().setHost("127.0.0.1").setWsPort(port).setWssPort(port).setUseTLS(false);
    options.setChannelAuthorizer((channel, socketId) -> channel.startsWith("presence-")
        ? sdk.authenticate(socketId, channel, new PresenceUser(7, Map.of("name", "Ann")))
        : sdk.authenticate(socketId, "private-other"));
    var client = new com.pusher.client.Pusher(args[2], options);
    client.connect(this);

    PresenceChannel room = client.subscribePresence("presence-java", this, "greeting");
    IO.println(seen.take() + " as " + room.getMe().getId());
    print(sdk.trigger("presence-java", "greeting", "excluded", client.getConnection().getSocketId()));
    print(sdk.trigger(List.of("presence-java", "other"), "greeting", Map.of("n", 1)));
    IO.println(seen.take());
    print(sdk.trigger(List.of(new Event("presence-java", "greeting", 2))));
    IO.println(seen.take());
    print(sdk.get("/channels", Map.of("filter_by_prefix", "presence-java", "info", "user_count")));
    print(sdk.get("/channels/presence-java", Map.of("info", "user_count,subscription_count")));
    print(sdk.get("/channels/presence-java/users"));
    client.subscribePrivate("private-java", this);
    IO.println(seen.take());
    IO.println(sdk.validateWebhookSignature(args[4], args[5], args[6]));
    System.exit(0);
  }

  private static void print(Result result) {
    IO.println(result.getStatus() + " " + result.getMessage());
  }

  public void onSubscriptionSucceeded(String channel) { seen.add("subscribed to " + channel); }
  public void onEvent(PusherEvent event) { seen.add(event.getEventName() + " " + event.getData()); }
  public void onError(String message, String code, Exception error) { seen.add("error: " + message); }
  public void onError(String message, Exception error) { seen.add("channel error: " + message); }
  public void onAuthenticationFailure(String message, Exception error) { seen.add("unauthorized: " + message); }
  public void onConnectionStateChange(ConnectionStateChange change) {}
  public void onUsersInformationReceived(String channel, Set<User> users) {}
  public void userSubscribed(String channel, User user) {}
  public void userUnsubscribed(String channel, User user) {}
}
