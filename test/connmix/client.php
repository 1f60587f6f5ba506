<?php
// A backend modeled on the CONNMIX PHP client. It discovers the nodes through HOST:PORT and keeps one non-blocking
// WebSocket to each, with an Origin header that has no port. It consumes the queue "events" on every node and responds
// to users.
//
//   php client.php HOST:PORT    prints "connected" for each node and exits when standard input closes
declare(strict_types=1);

function get(string $url): array
{
    $body = @file_get_contents($url);
    if ($body === false) {
        throw new RuntimeException("no answer from $url");
    }
    return json_decode($body, true, 64, JSON_THROW_ON_ERROR);
}

final class Node
{
    private static int $ids = 0;
    public $socket;
    private string $in = '';
    private string $out;
    private bool $open = false;

    public function __construct(string $address, private Closure $onOpen, private Closure $onEvent)
    {
        $this->socket = stream_socket_client("tcp://$address", $code, $text, 10);
        stream_set_blocking($this->socket, false);
        $host = explode(':', $address)[0];
        $this->out = "GET /ws/v1 HTTP/1.1\r\nHost: $address\r\nOrigin: http://$host\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"
            . 'Sec-WebSocket-Key: ' . base64_encode(random_bytes(16)) . "\r\nSec-WebSocket-Version: 13\r\nUser-Agent: client.php\r\n\r\n";
    }

    public function wantsToWrite(): bool
    {
        return $this->out !== '';
    }

    public function write(): void
    {
        $this->out = substr($this->out, (int) fwrite($this->socket, $this->out));
    }

    public function read(): void
    {
        $bytes = fread($this->socket, 65536);
        if ($bytes === '' || $bytes === false) {
            throw new RuntimeException('the node closed: ' . $this->in);
        }
        $this->in .= $bytes;
        if (!$this->open) {
            $end = strpos($this->in, "\r\n\r\n");
            if ($end === false) {
                return;
            }
            if (!str_starts_with($this->in, 'HTTP/1.1 101 ')) {
                throw new RuntimeException("refused: $this->in");
            }
            $this->in = substr($this->in, $end + 4);
            $this->open = true;
            ($this->onOpen)($this);
        }
        while (($text = $this->frame()) !== null) {
            $message = json_decode($text, true, 64, JSON_THROW_ON_ERROR);
            if (isset($message['e'])) {
                ($this->onEvent)($this, $message['p']);
            } elseif (isset($message['E'])) {
                throw new RuntimeException("error: $text");
            }
        }
    }

    /** The next text frame; none of the others comes in so short a time. */
    private function frame(): ?string
    {
        if (strlen($this->in) < 2) {
            return null;
        }
        $size = ord($this->in[1]);
        $head = 2;
        if ($size === 126) {
            if (strlen($this->in) < 4) {
                return null;
            }
            $size = unpack('n', $this->in, 2)[1];
            $head = 4;
        }
        if (strlen($this->in) < $head + $size) {
            return null;
        }
        $text = substr($this->in, $head, $size);
        $this->in = substr($this->in, $head + $size);
        return $text;
    }

    public function call(string $method, array $params): void
    {
        $text = json_encode(['m' => $method, 'p' => $params, 'i' => ++self::$ids], JSON_THROW_ON_ERROR);
        $size = strlen($text);
        $mask = random_bytes(4);
        $head = $size < 126 ? chr(0x80 | $size) : chr(0x80 | 126) . pack('n', $size);
        $this->out .= chr(0x81) . $head . $mask . ($text ^ str_repeat($mask, intdiv($size, 4) + 1));
    }

    public function connCall(int $client, string $function, array $args): void
    {
        $this->call('conn.call', ['c' => $client, 'f' => $function, 'a' => $args]);
    }

    public function send(int $client, string $text): void
    {
        $this->call('mesh.send', ['c' => $client, 'd' => $text]);
    }
}

/** One value of the queue: what a user did, and what it gets. Client ids are integers here, as PHP's are. */
function handle(Node $node, array $event): void
{
    $data = $event['d'];
    $client = (int) $event['c'];
    if ($data['kind'] !== 'message') {
        fwrite(STDOUT, json_encode(['kind' => $data['kind'], 'uid' => $data['uid'] ?? 0, 'agent' => $data['agent'] ?? '', 'kept' => $data['kept'] ?? null]) . "\n");
        return;
    }
    ['op' => $op, 'args' => $args] = json_decode($data['frame']['data'], true) + ['args' => []];
    $uid = $data['uid'] ?? 0;
    if ($op === 'login') {
        [$name, $word] = $args;
        $node->connCall($client, 'set_context_value', ['uid', $word === 'open' ? ['ann' => 1, 'bob' => 2][$name] : 0]);
        return;
    }
    if ($uid === 0) {
        $node->send($client, json_encode(['op' => $op, 'error' => 'No access']));
        return;
    }
    if ($op === 'subscribe' || $op === 'unsubscribe') {
        $node->connCall($client, $op, $args);
    } elseif ($op === 'context') {
        $node->connCall($client, 'set_context', [['uid' => $uid, 'ws' => 0, 'note' => null]]);
    } elseif ($op === 'say') {
        [$channel, $text] = $args;
        $node->call('mesh.publish', ['c' => $channel, 'd' => json_encode(['channel' => $channel, 'data' => "$uid: $text"])]);
    }
    $node->send($client, json_encode(['op' => $op, 'success' => true]));
}

[, $host] = $argv;
[$version] = get("http://$host/version")['apis'];
$nodes = [];
foreach (get("http://$host/$version/nodes")['nodes'] as ['id' => $id, 'api_server' => $address]) {
    $nodes[] = new Node($address, function (Node $node) use ($id): void {
        // Before CONNMIX 1.0.3, the parameters were a plain list of topics.
        $node->call('queue.pop', ['events']);
        fwrite(STDOUT, "connected $id\n");
    }, handle(...));
}
while (true) {
    $read = [STDIN, ...array_map(fn (Node $node) => $node->socket, $nodes)];
    $write = array_map(fn (Node $node) => $node->socket, array_filter($nodes, fn (Node $node) => $node->wantsToWrite()));
    $except = null;
    stream_select($read, $write, $except, null);
    if (in_array(STDIN, $read, true)) {
        break;
    }
    foreach ($nodes as $node) {
        if (in_array($node->socket, $write, true)) {
            $node->write();
        }
        if (in_array($node->socket, $read, true)) {
            $node->read();
        }
    }
}
