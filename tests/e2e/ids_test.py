"""IDs and versions, and requests that are bound to them or to a plan."""

import concurrent.futures
import json
import socket
import unittest

from bus_session import BusSession
from driver_cases import INSTANCES, VOLUMES, Api
from troupe_e2e import DaemonTest, run

EMPTY = {"type": "none"}


class Ids(Api, DaemonTest):
    driver = "dir"

    def identify(self, url):
        head = run("curl", "-sfi", "--unix-socket", self.daemon.dir / "unix.socket", f"http://troupe{url}").stdout
        headers = dict(line.split(": ", 1) for line in head.splitlines() if line.startswith("X-Troupe-"))
        return headers["X-Troupe-ID"], int(headers["X-Troupe-Version"])

    def plan(self, method, url, body=None):
        return self.daemon.request(method, f"{url}?plan=true", body)[1]["metadata"]

    def test_a_rename_keeps_the_id_and_a_reused_name_gets_another(self):
        old, new = self.daemon.name("a"), self.daemon.name("b")
        kinds = {INSTANCES: {"source": EMPTY}, VOLUMES: {}, "/1.0/profiles": {}, "/1.0/projects": {}, "/1.0/network-acls": {}, "/1.0/auth/groups": {}}
        for url, body in kinds.items():
            with self.subTest(url):
                self.must("POST", url, {"name": old, **body})
                first, version = self.identify(f"{url}/{old}")
                self.must("POST", f"{url}/{old}", {"name": new})
                self.must("POST", url, {"name": old, **body})
                self.assertNotEqual(self.identify(f"{url}/{old}")[0], first)
                found = self.daemon.get(f"/1.0/ids/{first}")
                self.assertEqual((found["url"], found["version"] > version), (f"{url}/{new}", True))
                for name in (old, new):
                    self.must("DELETE", f"{url}/{name}")
                self.assertEqual(self.daemon.request("GET", f"/1.0/ids/{first}")[0], 404)
                events = [json.loads(line) for line in self.daemon.troupe("history", first, "-f", "json").stdout.splitlines()]
                self.assertEqual([(one["metadata"]["action"].split("-")[-1], one["resource_id"]) for one in events],
                                 [(verb, first) for verb in ("created", "renamed", "deleted")])

    def test_a_move_and_a_restart_keep_ids_and_a_copy_has_its_own(self):
        self.must("POST", "/1.0/storage-pools", {"name": "other", "driver": "dir"})
        self.must("POST", "/1.0/projects", {"name": "shop"})
        name = self.create(EMPTY)
        self.snapshot(name, "one")

        def ids(of, query=""):
            return [self.identify(f"{INSTANCES}/{of}{part}{query}")[0] for part in ("", "/snapshots/one")]
        before, server = ids(name), self.daemon.get("/1.0")["environment"]
        self.assertEqual(len({*before, *ids(self.copy(name)), server["server_id"], server["event_log_id"]}), 6)
        self.must("POST", f"{INSTANCES}/{name}", {"name": name, "migration": True, "pool": "other"})
        self.must("POST", f"{INSTANCES}/{name}", {"name": name, "migration": True, "project": "shop"})
        self.daemon.stop()
        self.daemon.start()
        self.assertEqual((ids(name, "?project=shop"), self.daemon.get("/1.0")["environment"]["server_id"]), (before, server["server_id"]))
        self.assertEqual(self.daemon.troupe("id", before[0], "-f", "csv", "-c", "pn").stdout, f"shop,{name}\n")

    def test_a_demand_spares_the_successor_of_a_name(self):
        name = self.create(EMPTY)
        url = f"{INSTANCES}/{name}"
        demands = {"X-Troupe-If-ID": self.identify(url)[0]}, {"X-Troupe-If-Plan": self.plan("DELETE", url)["digest"]}
        self.must("DELETE", url, None, demands[0] | demands[1])
        self.must("POST", INSTANCES, {"name": name, "source": {"type": "image", "alias": "busybox"}})
        self.write(name, "orders")
        for headers in demands:
            self.assertEqual(self.daemon.request("DELETE", url, None, headers)[0], 412)
            self.assertIn("is empty", self.refusal("DELETE", url, None, dict.fromkeys(headers, "")))
        self.assertEqual(self.daemon.request("DELETE", f"{url}/files?path=/root/file", None, demands[0])[0], 412)
        self.assertEqual(self.read(name), "orders")

    def test_one_of_many_changes_of_a_version_succeeds(self):
        for url in (f"{INSTANCES}/{self.create(EMPTY)}", f"{VOLUMES}/{self.volume()}", "/1.0/profiles/default"):
            headers = {"X-Troupe-If-Version": str(self.identify(url)[1])}
            with concurrent.futures.ThreadPoolExecutor(8) as pool:
                results = [pool.submit(self.daemon.outcome, "PATCH", url, {"config": {"user.by": str(by)}}, headers) for by in range(8)]
            self.assertEqual([str(by) for by, one in enumerate(results) if one.result()[0] == 200], [self.daemon.get(url)["config"]["user.by"]])

    def test_a_bound_run_is_refused_if_more_would_be_lost(self):
        name = self.history("one", "now")
        shown = self.daemon.troupe("delete", name, "--dry-run").stdout
        self.assertIn(f"delete instance snapshot {name}/one, with its data\n", shown)
        self.snapshot(name, "late")
        for digest, error in ((shown.split()[-1], "consequences have changed"), ("", "--plan is empty")):
            self.assertIn(error, self.daemon.troupe("delete", name, "--plan", digest, check=False).stderr)
        self.assertEqual(self.read(name), "now")
        self.must("DELETE", f"{INSTANCES}/{name}/snapshots/late")
        self.daemon.troupe("delete", name, "--plan", shown.split()[-1])
        self.assertNotIn(f"{INSTANCES}/{name}", self.daemon.get(INSTANCES))

    def test_a_bound_restore_is_refused_for_another_snapshot_of_the_name(self):
        name = self.history("one", "two")
        digest = self.daemon.troupe("restore", name, "one", "--dry-run").stdout.split()[-1]
        self.daemon.troupe("restore", name, "one", "--plan", digest)
        self.must("DELETE", f"{INSTANCES}/{name}/snapshots/one")
        self.snapshot(name, "one")
        self.write(name, "now")
        self.assertIn("consequences have changed", self.daemon.troupe("restore", name, "one", "--plan", digest, check=False).stderr)
        self.assertEqual(self.read(name), "now")

    def test_a_plan_names_restarts_and_what_a_stop_destroys(self):
        name = self.history("one", "now", start=True, ephemeral=True)

        def consequences(below, body):
            return {(one["action"], one["name"], one["loses_data"]) for one in self.plan("PUT", f"{INSTANCES}/{name}{below}", body)["consequences"]}
        self.assertLessEqual({("restart", name, False), ("overwrite", name, True)}, consequences("", {"restore": "one"}))
        self.assertLessEqual({("stop", name, False), ("delete", name, True), ("delete", f"{name}/one", True)}, consequences("/state", {"action": "stop"}))
        self.assertEqual(self.read(name), "now")

    def test_a_handle_of_the_bus_is_bound_in_the_same_way(self):
        name = self.create(EMPTY)
        url = f"{INSTANCES}/{name}"
        own, digest = self.identify(url)[0], self.plan("DELETE", url)["digest"]
        self.assertEqual(json.loads(self.daemon.troupe("bus", "call", f"instances.get({name}).identify").stdout)["id"], own)
        with socket.socket(socket.AF_UNIX) as connection:
            connection.connect(str(self.daemon.dir / "bus.socket"))
            bus = BusSession(connection)
            methods = {method.route: method for interface in bus.interfaces() for method in bus.methods(interface)}

            def delete(binding, last):
                handle = bus.root
                for route, arguments in (("Bus.project", {"name": "default"}), ("Project.instances", {}), ("Instances.get", {"name": name}),
                                         ("Handle.bind", binding), ("Instance.delete", {}), (last, {})):
                    succeeded, reply, handles = bus.call(handle, methods[route], arguments)
                    if not succeeded or route == last:
                        return reply.decode(errors="replace")
                    handle = handles[0]
            self.assertIn(digest, delete({"dryRun": True}, "Operation.plan"))
            for binding in ({"id": self.identify("/1.0/profiles/default")[0]}, {"plan": digest, "toTrash": True}):
                self.assertIn("precondition", delete(binding, "Operation.wait"))
            self.assertIn(url, self.daemon.get(INSTANCES))
            delete({"id": own, "toTrash": True}, "Operation.wait")
        self.assertEqual([one["resource_id"] for one in self.daemon.get("/1.0/trash?recursion=1")], [own])


if __name__ == "__main__":
    unittest.main()
