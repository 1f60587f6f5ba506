<?php
// Publishes over HTTP. Usage: php client.php API_URL CHANNEL TEXT
declare(strict_types=1);

/** Calls the API and returns the decoded response. */
function call(string $api, string $path, array $params): array
{
    $headers = ['Content-Type: application/json'];
    $user = getenv('LUMESH_USER');
    if ($user !== false && $user !== '') {
        $headers[] = 'Authorization: Basic ' . base64_encode($user);
    }
    $context = stream_context_create(['http' => [
        'method' => 'POST',
        'header' => $headers,
        'content' => json_encode($params, JSON_THROW_ON_ERROR),
        'timeout' => 10,
        'ignore_errors' => true, // also read the body of an error response
    ]]);
    $body = file_get_contents($api . $path, false, $context);
    if ($body === false) {
        throw new RuntimeException("cannot connect to $api");
    }
    $response = json_decode($body, true, 64, JSON_THROW_ON_ERROR);
    if (isset($response['error'])) {
        throw new RuntimeException("{$response['error']['code']}: {$response['error']['message']}");
    }
    return $response;
}

[, $api, $channel, $text] = $argv;
$counts = call($api, '/v2/publish', ['channel' => $channel, 'data' => $text]);
echo "http: success {$counts['delivered']}, fail {$counts['failed']}\n";
