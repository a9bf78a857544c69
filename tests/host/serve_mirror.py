"""Runs in the emulated host: serves the files of public_mirror.py at 127.0.0.1:443, and returns when it listens."""

import functools
import http.server
import os
import ssl
import sys

directory = sys.argv[1]
server = http.server.ThreadingHTTPServer(("127.0.0.1", 443), functools.partial(http.server.SimpleHTTPRequestHandler, directory=f"{directory}/www"))
context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
context.load_cert_chain(f"{directory}/server.crt", f"{directory}/server.key")
server.socket = context.wrap_socket(server.socket, server_side=True)
if os.fork() == 0:
    server.serve_forever()
