"""Requests to a daemon's Unix socket, with which the explorer looks at a server."""

import contextlib
import http.client
import json
import socket
import struct

REQUEST_SECONDS = 60


class Unavailable(Exception):
    """The daemon has not answered, or has answered with an error."""

    def __init__(self, text, status=0):
        super().__init__(text)
        self.status = status


class Api:
    def __init__(self, path):
        self.path = str(path)

    def connect(self):
        connection = socket.socket(socket.AF_UNIX)
        connection.settimeout(REQUEST_SECONDS)
        try:
            connection.connect(self.path)
        except OSError as problem:
            connection.close()
            raise Unavailable(str(problem)) from problem
        return connection

    def daemon_pid(self):
        with self.connect() as connection:
            return struct.unpack("3i", connection.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, 12))[0]

    def send(self, method, url, body=None):
        """The reply's headers and bytes."""
        with contextlib.closing(http.client.HTTPConnection("troupe")) as connection:
            connection.sock = self.connect()
            try:
                connection.request(method, url, None if body is None else json.dumps(body))
                reply = connection.getresponse()
                content = reply.read()
            except (OSError, http.client.HTTPException) as problem:
                raise Unavailable(f"{method} {url}: {problem!r}") from problem
        if reply.status >= 400:
            raise Unavailable(f"{method} {url}: {content.decode(errors='replace')}", reply.status)
        return reply.headers, content

    def get(self, url):
        return json.loads(self.send("GET", url)[1])["metadata"]

    def change(self, method, url, body=None):
        """Waits for the operation, if the request starts one."""
        reply = json.loads(self.send(method, url, body)[1])
        if reply["type"] == "async" and (problem := self.get(f"/1.0/operations/{reply['metadata']['id']}/wait")["err"]):
            raise Unavailable(f"{method} {url}: {problem}", 400)

    def answers(self):
        with contextlib.suppress(Unavailable):
            return bool(self.get("/1.0"))
        return False
