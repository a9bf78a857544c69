"""Transfers between two daemons through a proxy that counts their bytes, and that can cut or hold the connection."""

import contextlib
import io
import socket
import tarfile
import threading
from types import SimpleNamespace

from troupe_e2e import COMMAND_SECONDS, eventually
from volume_tree import hash_of


class MeteredLink:
    """Forwards to the source's port. After `limit` bytes of the source it cuts all connections, or with `holds` only stops forwarding."""

    def __init__(self, port, limit=None, holds=False):
        self.listener, self.target, self.limit, self.holds = socket.create_server(("127.0.0.1", 0)), port, limit, holds
        self.port, self.sent, self.returned, self.clients = self.listener.getsockname()[1], 0, 0, []
        self.is_at_limit, self.is_cut = threading.Event(), threading.Event()
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        with contextlib.suppress(OSError):
            while True:
                client, server = self.listener.accept()[0], socket.create_connection(("127.0.0.1", self.target))
                self.clients.append(client)
                threading.Thread(target=self.serve, args=(client, server), daemon=True).start()

    def serve(self, client, server):
        with client, server:
            down = threading.Thread(target=self.forward_data, args=(server, client), daemon=True)
            down.start()
            with contextlib.suppress(OSError):
                while data := client.recv(65536):
                    self.returned += len(data)
                    server.sendall(data)
            with contextlib.suppress(OSError):
                server.shutdown(socket.SHUT_RDWR)
            down.join()

    def forward_data(self, server, client):
        with contextlib.suppress(OSError):
            while data := server.recv(65536):
                if self.limit is not None and self.sent >= self.limit:
                    self.is_at_limit.set()
                    return self.is_cut.wait() if self.holds else self.cut()
                self.sent += len(data)
                client.sendall(data)
            client.shutdown(socket.SHUT_WR)

    def cut(self):
        """Without a reset, which would discard what a busy target has not read yet."""
        self.is_cut.set()
        for each in self.clients:
            with contextlib.suppress(OSError):
                each.shutdown(socket.SHUT_WR)

    def close(self):
        self.cut()
        with contextlib.suppress(OSError):
            self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()


class MeteredTransfers:
    """`far` pulls from `near`. An instance or a custom volume is given by its URL."""

    def start_pull(self, url, limit=None, holds=False, name=None, project="default", request=None, **source):
        spec, server = self.near.get(url), self.near.get("/1.0")
        link = MeteredLink(int(server["config"]["core.https_address"].rsplit(":", 1)[1]), limit, holds)
        self.addCleanup(link.close)
        offer = self.near.request("POST", url, {"migration": True})[1]
        source = {"type": "migration", "mode": "pull", "operation": f"https://127.0.0.1:{link.port}{offer['operation']}", "secrets": offer["metadata"]["metadata"],
                  "certificate": server["environment"]["certificate"], **source}
        copied = ("content_type", "config") if "/volumes/" in url else ("type", "devices", "profiles")
        collection, name = url.rsplit("/", 1)[0], name or spec["name"]
        self.addCleanup(self.far.outcome, "DELETE", f"{collection}/{name}?project={project}")
        status, reply = (request or self.far.request)("POST", f"{collection}?project={project}", {"name": name, "source": source, **{key: spec[key] for key in copied}})
        self.assertEqual(status, 202, reply)
        if holds:
            self.assertTrue(link.is_at_limit.wait(COMMAND_SECONDS))
        return SimpleNamespace(link=link, source=offer["operation"], target=reply["operation"].split("?")[0])

    def finish_pull(self, pull):
        """`sent` counts the source's bytes, and `bytes` those of both servers."""
        target = self.far.get(f"{pull.target}/wait")
        source = self.near.get(f"{pull.source}/wait")
        pull.link.close()
        return SimpleNamespace(error=target["err"], sent=pull.link.sent, bytes=pull.link.sent + pull.link.returned, shown=target["metadata"] or {},
                               shown_at_source=source["metadata"] or {})

    def pull(self, url, **options):
        result = self.finish_pull(self.start_pull(url, **options))
        self.assertEqual(result.error, "")
        return result

    def cut(self, url, limit, **options):
        result = self.finish_pull(self.start_pull(url, limit, **options))
        self.assertNotEqual(result.error, "")
        return result

    def data_of(self, daemon, url, project="default"):
        """Of each entry of an export, with its snapshots."""
        backups, query = f"{url}/backups", f"?project={project}"
        self.assertEqual(daemon.outcome("POST", backups + query, {"name": "b", "compression_algorithm": "none"}), (200, ""))
        archive = daemon.request("GET", f"{backups}/b/export{query}")[1]
        eventually(lambda: daemon.outcome("DELETE", f"{backups}/b{query}")[0] == 200, "the end of the backup")
        with tarfile.open(fileobj=io.BytesIO(archive)) as tar:
            return {each.name: (each.type, each.mode, each.uid, each.linkname, each.isfile() and hash_of(tar.extractfile(each).read()))
                    for each in tar if not each.name.endswith(("index.yaml", "backup.yaml"))}

    def assert_arrived(self, url, copy=None, project="default"):
        got, wanted = self.data_of(self.far, copy or url, project), self.data_of(self.near, url)
        self.assertEqual([(path, got.get(path), wanted.get(path)) for path in sorted({*got, *wanted}) if got.get(path) != wanted.get(path)], [])
