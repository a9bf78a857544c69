"""Lists of instances: filters, pages, and replies that are sent while they are rendered."""

import json
import socket
import unittest
import urllib.parse
from concurrent.futures import ThreadPoolExecutor

from troupe_e2e import DaemonTest

PAGE_OF_CLIENT = 1000


def names(instances):
    return [one["name"] for one in instances]


class ListsTest(DaemonTest):
    driver = "dir"

    @classmethod
    def create(cls, name, project="default", **more):
        done = cls.daemon.outcome("POST", f"/1.0/instances?project={project}", {"name": name, "source": {"type": "none"}, **more})
        assert done == (200, ""), done

    def listed(self, **query):
        return self.daemon.get("/1.0/instances?" + urllib.parse.urlencode({"recursion": 1, **query}))


class FewInstances(ListsTest):
    @classmethod
    def furnish(cls):
        cls.all = [cls.daemon.name(word) for word in "abcde"]
        cls.daemon.troupe("profile", "set", "default", "user.from=profile")
        for number, name in enumerate(cls.all):
            # Together they exceed the size of a reply that is sent whole, and a socket's buffer.
            cls.create(name, description=f"number {number % 2}", config={"user.n": str(number % 2), "user.long": "x" * 100_000})
        cls.daemon.lxc("project", "create", "other", "-c", "features.profiles=false")
        cls.create(cls.all[0], "other")

    def test_pages_have_what_follows_and_count_only_what_passes_the_filter(self):
        self.assertEqual(names(self.listed(limit=2)), self.all[:2])
        self.assertEqual(names(self.listed(limit=2, after=self.all[1])), self.all[2:4])
        self.assertEqual(names(self.listed(limit=9, after=self.all[3] + "x")), self.all[4:])
        self.assertEqual(self.listed(after=self.all[4]), [])
        self.assertEqual(names(self.listed(limit=2, filter="config.user.n eq 1")), [self.all[1], self.all[3]])
        self.assertEqual(self.listed(recursion=0, limit=1, after=self.all[0]), ["/1.0/instances/" + self.all[1]])
        across = self.listed(limit=2, after="default/" + self.all[3], **{"all-projects": "true"})
        self.assertEqual([(one["project"], one["name"]) for one in across], [("default", self.all[4]), ("other", self.all[0])])

    def test_a_bad_page_is_refused(self):
        for query in ("limit=-1", "limit=ten", "after=" + "x" * 600):
            self.assertEqual(self.daemon.request("GET", "/1.0/instances?" + query)[0], 400, query)

    def test_a_filter_compares_what_the_list_shows(self):
        shown = self.listed()
        for field in ("name", "project", "type", "location", "status", "description", "status_code", "config.user.n", "config.user.from",
                      "config.volatile.uuid", "config.volatile.idmap.base", "expanded_config.user.from", "expanded_config.volatile.idmap.base"):
            top, _, key = field.partition(".")
            values = [one[top].get(key) if key else one[top] for one in shown]
            wanted = "none" if values[0] is None else values[0]
            for operator in ("eq", "ne"):
                self.assertEqual(names(self.listed(filter=f"{field} {operator} '{wanted}'")),
                                 [name for name, value in zip(self.all, values) if (value == wanted) == (operator == "eq")], field)

    def begin_list(self):
        """A client that has read the beginning of the list, and what it has read."""
        client = socket.socket(socket.AF_UNIX)
        self.addCleanup(client.close)
        client.connect(str(self.daemon.dir / "unix.socket"))
        client.sendall(b"GET /1.0/instances?recursion=1 HTTP/1.0\r\n\r\n")
        return client, client.recv(1000)

    def test_a_long_list_is_the_same_for_every_client(self):
        singly = [self.daemon.get("/1.0/instances/" + name) for name in self.all]
        self.assertEqual(self.listed(), singly)
        self.assertEqual(names(json.loads(self.daemon.lxc_out("list", "--format=json"))), self.all)

    def test_a_slow_client_gets_the_list_of_one_moment_and_delays_no_change(self):
        client, begun = self.begin_list()
        self.assertNotIn(b"content-length", begun.lower())
        self.daemon.troupe("rename", self.all[4], self.daemon.name("z"))
        self.addCleanup(self.daemon.troupe, "rename", self.daemon.name("z"), self.all[4])
        with client.makefile("rb") as rest:
            self.assertEqual(names(json.loads((begun + rest.read()).partition(b"\r\n\r\n")[2])["metadata"]), self.all)

    def test_a_client_can_leave_in_the_middle(self):
        self.begin_list()[0].close()
        self.assertEqual(names(self.listed()), self.all)


class ManyInstances(ListsTest):
    def test_the_client_reads_all_pages(self):
        wanted = [self.daemon.name(f"c{number:04}") for number in range(PAGE_OF_CLIENT + 1)]
        with ThreadPoolExecutor(4) as pool:
            list(pool.map(self.create, wanted))
            for options in ((), ("--all-projects",)):
                self.assertEqual(self.daemon.troupe("list", "--columns=n", "--format=csv", *options).stdout.split(), wanted)
            list(pool.map(lambda name: self.daemon.outcome("DELETE", "/1.0/instances/" + name), wanted))


if __name__ == "__main__":
    unittest.main()
