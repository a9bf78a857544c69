"""The history of everything: chosen as the websocket's events are, in pages both ways, up to a time."""

import unittest
import urllib.parse

from event_stream import EventStream
from https_e2e import HttpsTest
from identities import Identity


def seq_of(event):
    return int(event["cursor"].rsplit(":", 1)[1])


def path_of(query):
    return "/1.0/events/history?" + urllib.parse.urlencode(query)


class History(HttpsTest):
    bare = True

    @classmethod
    def furnish(cls):
        cls.daemon.lxc("project", "create", "other")
        for number in range(6):
            for project in ("default", "other"):
                assert cls.daemon.outcome("POST", f"/1.0/profiles?project={project}", {"name": f"p{number}"})[0] == 201

    def history(self, **query):
        return self.daemon.get(path_of(query))

    def test_it_has_what_the_websocket_tells(self):
        for query in ({}, {"project": "other"}, {"all-projects": "true"}, {"filter": "*.profile.p2.*,_.>"},
                      {"type": "operation"}, {"all-projects": "true", "type": "lifecycle,security"}):
            stream = EventStream(str(self.daemon.dir), timeout=30, since="beginning", changes="1", **query)
            self.addCleanup(stream.socket.close)
            told = []
            for frame in stream:
                if frame["type"] == "bookmark":
                    break
                told += [frame] * ("cursor" in frame)
            self.assertTrue(told, query)
            self.assertEqual(self.history(limit=1000, before=seq_of(frame) + 1, **query), told, query)

    def test_pages_both_ways_and_a_time(self):
        for query in ({"filter": "*.profile.>"}, {"entity": "profile/other/p3"}):
            whole = self.history(**query)
            self.assertEqual(self.history(limit=1, **query), whole[-1:])
            self.assertEqual(self.history(limit=1, after=0, **query), whole[:1])
            self.assertEqual(self.history(after=seq_of(whole[-1]), **query), [])
            self.assertEqual(self.history(until=whole[0]["timestamp"], **query), whole[:1])
            self.assertEqual(self.history(until="2001-02-03T04:05:06+01:00", **query), [])
            self.assertEqual(self.history(type="operation", **query), [])
        query = {"filter": "*.profile.*.created", "type": "lifecycle"}
        whole = self.history(**query)
        self.assertEqual(self.history(limit=3, before=seq_of(whole[7]), **query), whole[4:7])
        self.assertEqual(self.history(limit=3, after=seq_of(whole[7]), **query), whole[8:11])
        self.assertEqual(self.history(after=seq_of(whole[2]), before=seq_of(whole[6]), **query), whole[3:6])
        self.assertEqual(self.history(limit=3, until=whole[7]["timestamp"], **query), whole[5:8])

    def test_nonsense_is_refused(self):
        for query in ({"until": "yesterday"}, {"after": "-1"}, {"type": "rumour"}, {"filter": "a.b"}, {"limit": 10001}, {"entity": ""},
                      {"filter": ">", "project": "other"}, {"entity": "profile/other/p1", "type": "rumour"}):
            self.assertEqual(self.daemon.request("GET", path_of(query))[0], 400, query)

    def test_a_tenant_has_the_history_of_his_projects_only(self):
        tenant = Identity(self.folder, "tenant")
        self.trust(tenant, restricted=True, projects=["other"])
        status, answer = self.call("GET", path_of({"project": "other"}), None, tenant)
        self.assertEqual((status, {event["project"] for event in answer["metadata"]}), (200, {"other"}))
        self.assertEqual(answer["metadata"], self.history(filter="other.>"))
        for query in ({"all-projects": "true"}, {"filter": "other.>"}):
            self.assertEqual(self.call("GET", path_of(query), None, tenant)[1]["metadata"], answer["metadata"], query)
        for query in ({}, {"project": "default"}, {"filter": "other.>,default.>"}, {"filter": "*.>"},
                      {"filter": "_.>"}, {"project": "other", "entity": "profile/default/p1"}):
            self.assertIn(self.call("GET", path_of(query), None, tenant)[0], (403, 404), query)


if __name__ == "__main__":
    unittest.main()
