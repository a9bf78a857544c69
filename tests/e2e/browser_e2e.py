"""Support for the tests of the ways in for browsers: requests and websockets with just the headers that a test gives."""

import collections
import contextlib
import json
import ssl

Answer = collections.namedtuple("Answer", "status headers body")

UPGRADE = {"Connection": "Upgrade", "Upgrade": "websocket", "Sec-WebSocket-Version": "13", "Sec-WebSocket-Key": "dGhlIHNhbXBsZSBub25jZQ=="}


def ask(connection, method, path, body=None, **headers):
    """On an http.client connection, which stays open. `_` in a header's name is `-`; a dict is sent, and JSON read, as such."""
    connection.request(method, path, json.dumps(body) if isinstance(body, dict) else body,
                       {name.replace("_", "-"): value for name, value in headers.items() if value is not None})
    reply = connection.getresponse()
    text = reply.read()
    return Answer(reply.status, reply.headers, json.loads(text) if text and reply.headers["Content-Type"] == "application/json" else text)


def upgrade(wire, path, **headers):
    """Asks for a websocket on a socket. The status; what follows the head stays to be read."""
    wire.sendall((f"GET {path} HTTP/1.1\r\n" + "".join(f"{name}: {value}\r\n" for name, value in {**UPGRADE, **headers}.items()) + "\r\n").encode())
    head = b""
    while not head.endswith(b"\r\n\r\n"):
        byte = wire.recv(1)
        assert byte, f"closed after {head!r}"
        head += byte
    return int(head.split()[1])


def read_until(wire, word):
    """Frames from a server are not masked: a word in them can be seen."""
    seen = b""
    while word not in seen:
        got = wire.recv(65536)
        assert got, f"closed before {word!r}: {seen[-300:]!r}"
        seen += got
    return seen


def rest_of(wire):
    """Until the other end closes. Pings are answered, or it would close for want of that."""
    seen = b""
    with contextlib.suppress(ConnectionError, ssl.SSLError):
        while got := wire.recv(65536):
            seen += got
            assert seen.count(b"keepalive") < 3, "the websocket goes on"
            if b"keepalive" in got:
                wire.sendall(b"\x8a\x80\0\0\0\0")
    return seen


def frame(data):
    return bytes([0x82, 0x80 | len(data), 0, 0, 0, 0]) + data
