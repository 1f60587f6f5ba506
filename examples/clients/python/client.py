"""Publishes over HTTP, the WebSocket API and gRPC. Usage: client.py API_URL GRPC_ADDRESS CHANNEL TEXT

HTTP uses only the standard library. The other transports are skipped unless you run `pip install -r requirements.txt`.
"""

import base64
import json
import os
import sys
import urllib.request
from pathlib import Path

PROTO_FOLDER = Path(__file__).resolve().parents[3] / "proto"


def auth_header():
    """Returns the Authorization header for LUMESH_USER (name:password), if it is set."""
    user = os.environ.get("LUMESH_USER")
    return {"Authorization": "Basic " + base64.b64encode(user.encode()).decode()} if user else {}


def over_http(api, channel, text):
    body = json.dumps({"channel": channel, "data": text}).encode()
    headers = {"Content-Type": "application/json", **auth_header()}
    request = urllib.request.Request(f"{api}/v2/publish", body, headers)
    try:
        with urllib.request.urlopen(request, timeout=10) as response:
            return json.load(response)
    except urllib.error.HTTPError as error:
        raise SystemExit(f"publish failed: {json.load(error)['error']['message']}") from None


def over_websocket(api, channel, text):
    from websockets.sync.client import connect

    with connect(api.replace("http", "ws", 1) + "/ws/v2", additional_headers=auth_header()) as socket:
        # The WebSocket API is JSON-RPC 2.0. Requests can be concurrent, and each response has the ID of its request.
        params = {"channel": channel, "data": text}
        socket.send(json.dumps({"jsonrpc": "2.0", "id": 1, "method": "publish", "params": params}))
        response = json.loads(socket.recv(timeout=10))
    if "error" in response:
        raise SystemExit(f"publish failed: {response['error']['message']}")
    return response["result"]


def over_grpc(address, channel, text):
    import grpc

    sys.path.insert(0, str(PROTO_FOLDER))
    messages, services = grpc.protos_and_services("lumesh.proto")
    metadata = [(name.lower(), value) for name, value in auth_header().items()]
    with grpc.insecure_channel(address) as connection:
        stub = services.LumeshStub(connection)
        request = messages.PublishRequest(channel=channel, data=text.encode())
        reply = stub.Publish(request, timeout=10, metadata=metadata)
        return {"delivered": reply.success, "failed": reply.fail}


def main():
    api, grpc_address, channel, text = sys.argv[1:]
    counts = over_http(api, channel, text)
    print(f"http: success {counts['delivered']}, fail {counts['failed']}")
    for name, publish, target in (("websocket", over_websocket, api), ("grpc", over_grpc, grpc_address)):
        try:
            counts = publish(target, channel, text)
            print(f"{name}: success {counts['delivered']}, fail {counts['failed']}")
        except ImportError as missing:
            print(f"{name}: skipped, {missing.name} is not installed")


if __name__ == "__main__":
    main()
