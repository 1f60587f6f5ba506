<?php
// The messenger's backend. It issues tokens, archives every room, and is notified of unread messages.
declare(strict_types=1);

const TOKEN_SECRET = 'only-for-this-example-0123456789abcdef';
const WEBHOOK_SECRET = 'example-webhook-secret';

/** Returns a list from an environment variable. The defaults are the addresses of `lumesh demo`. */
function addresses(string $variable, string $default): array
{
    return explode(',', getenv($variable) ?: $default);
}

function respond(int $status, array $body = []): never
{
    http_response_code($status);
    header('content-type: application/json');
    exit(json_encode($body));
}

function query(string $sql, string ...$values): array
{
    static $db;
    if ($db === null) {
        $db = new PDO('sqlite:' . (getenv('DATABASE') ?: __DIR__ . '/messenger.db'));
        $db->exec('
            CREATE TABLE IF NOT EXISTS members (room, user, PRIMARY KEY (room, user));
            CREATE TABLE IF NOT EXISTS messages (room, position, sender, text, PRIMARY KEY (room, position));
            CREATE TABLE IF NOT EXISTS notifications (inbox, position, text, PRIMARY KEY (inbox, position))');
    }
    $statement = $db->prepare($sql);
    $statement->execute($values);
    return $statement->fetchAll(PDO::FETCH_ASSOC);
}

/** A real backend must take the user from its login session, and decide who may join the room. */
function login(string $user, string $room): never
{
    if (!preg_match('/^\w{1,32} \w{1,32}$/D', "$user $room")) {
        respond(400, ['error' => 'user and room must have 1 to 32 letters or digits']);
    }
    query('INSERT OR IGNORE INTO members VALUES (?, ?)', "chat:$room", $user);
    $encode = fn (string $bytes) => rtrim(strtr(base64_encode($bytes), '+/', '-_'), '=');
    $claims = $encode('{"alg":"HS256"}') . '.' . $encode(json_encode(['sub' => $user, 'exp' => time() + 86400]));
    respond(200, [
        'token' => $claims . '.' . $encode(hash_hmac('sha256', $claims, TOKEN_SECRET, true)),
        'nodes' => addresses('CLIENT_ADDRESSES', '127.0.0.1:6790,127.0.0.1:6800,127.0.0.1:6810'),
    ]);
}

/** Returns the message of a webhook request, after checking its signature and age. */
function verifiedMessage(): array
{
    $body = file_get_contents('php://input');
    $time = (int) ($_SERVER['HTTP_X_LUMESH_TIME'] ?? 0);
    $expected = hash_hmac('sha256', "$time.$body", WEBHOOK_SECRET);
    if (!hash_equals($expected, $_SERVER['HTTP_X_LUMESH_SIGNATURE'] ?? '') || abs(time() - $time) > 300) {
        respond(401, ['error' => 'invalid signature']);
    }
    return json_decode($body, true)['events'][0];
}

/** Tries each node. If none stores the message, status 503 makes lumesh repeat the webhook request. */
function publish(string $channel, string $data, string $idempotencyKey): void
{
    $context = stream_context_create(['http' => [
        'method' => 'POST',
        'header' => 'content-type: application/json',
        'content' => json_encode(compact('channel', 'data', 'idempotencyKey')),
        'timeout' => 3,
    ]]);
    foreach (addresses('API_ADDRESSES', '127.0.0.1:6789,127.0.0.1:6799,127.0.0.1:6809') as $address) {
        if (@file_get_contents("http://$address/v2/publish", false, $context) !== false) {
            return;
        }
    }
    respond(503);
}

/** A request can arrive twice. The primary key and the idempotency key make that harmless. */
function archive(array $message): never
{
    ['channel' => $room, 'position' => $position] = $message['source'];
    $sender = $message['sender']['user'] ?? '';
    query('INSERT OR IGNORE INTO messages VALUES (?, ?, ?, ?)', $room, $position, $sender, $message['data']);
    foreach (query('SELECT user FROM members WHERE room = ? AND user != ?', $room, $sender) as ['user' => $user]) {
        publish("user:$user", "$sender: {$message['data']}", "$room $position");
    }
    respond(200);
}

/** A real backend would call a push service or send an email here. */
function push(array $message): never
{
    ['channel' => $inbox, 'position' => $position] = $message['source'];
    query('INSERT OR IGNORE INTO notifications VALUES (?, ?, ?)', $inbox, $position, $message['data']);
    respond(200);
}

// With display_errors, PHP would report a failure with status 200, which acknowledges the message.
ini_set('display_errors', '0');

match ($_SERVER['REQUEST_METHOD'] . ' ' . parse_url($_SERVER['REQUEST_URI'], PHP_URL_PATH)) {
    'GET /' => readfile(__DIR__ . '/index.html'),
    'POST /login' => login($_GET['user'] ?? '', $_GET['room'] ?? ''),
    'POST /archive' => archive(verifiedMessage()),
    'POST /push' => push(verifiedMessage()),
    'GET /messages' => respond(200, query('SELECT * FROM messages')),
    'GET /notifications' => respond(200, query('SELECT * FROM notifications')),
    default => respond(404),
};
