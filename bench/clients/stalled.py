"""Opens WebSocket connections that send one message each and never read.

Usage: stalled.py PORT, with one message of less than 126 bytes per line of input. It prints a line when all are sent.

This is not a Node.js script because Node.js cannot set a segment size. With the 64 KB segments of the loopback interface,
the kernel would buffer megabytes for each connection before the server notices the stall.
"""
import signal
import socket
import sys

UPGRADE = (
    b"GET / HTTP/1.1\r\nHost: 127.0.0.1\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n"
    b"Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n"
)

connections = []
for message in sys.stdin.buffer.read().splitlines():
    connection = socket.socket()
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, 1460)
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 16384)
    connection.connect(("127.0.0.1", int(sys.argv[1])))
    connection.sendall(UPGRADE)
    response = connection.recv(4096)
    if not response.startswith(b"HTTP/1.1 101"):
        sys.exit(f"upgrade refused: {response}")
    connections.append((connection, message))
for connection, message in connections:
    connection.sendall(bytes([0x81, 0x80 | len(message), 0, 0, 0, 0]) + message)
print("sent", flush=True)
signal.pause()
