"""Placement by resources, placement rules and rebalancing, in a cluster of three members that share one host."""

import json
import os
import signal
import unittest
from concurrent.futures import ThreadPoolExecutor

from cluster_e2e import ClusterTest
from kept_images import take_image
from machine_e2e import await_agent
from troupe_e2e import eventually

MEMORY = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")
SETTINGS = ("overcommit.memory overcommit.cpu overcommit.disk failover_reserve rebalance.interval rebalance.batch rebalance.cooldown").split()


def memory(share):
    return {"limits.memory": f"{int(MEMORY * share) >> 20}MiB"}


class Scheduling(ClusterTest):
    @classmethod
    def furnish(cls):
        cls.m1, cls.m2, cls.m3 = cls.cluster.members
        cls.cluster.add_shared_pool()
        for one in cls.cluster:
            eventually(lambda: all(it["scored"] for it in cls.explain(one)["members"]), "a load report of each member")

    @classmethod
    def explain(cls, at, config=None):
        return at.request("POST", "/1.0/cluster/placement", {"source": {"type": "none"}, "config": config or {}})[1]["metadata"]

    def tearDown(self):
        self.configure(dict.fromkeys(SETTINGS, ""))
        eventually(lambda: not any("running" in one.get("/1.0/operations") for one in self.cluster if one.process), "the end of all operations")
        for name in self.m1.locations():
            self.m1.delete(name)
        for url in self.m1.get("/1.0/placement-groups"):
            self.m1.must("DELETE", url)

    def configure(self, settings):
        self.m1.must("PATCH", "/1.0", {"config": {f"cluster.{key}": value for key, value in settings.items()}})

    def group(self, name, policy, rigor="strict"):
        self.m1.troupe("placement-group", "create", name, f"policy={policy}", f"rigor={rigor}")
        return {"placement.group": name}

    def assertRefused(self, saying, action, *args, **more):
        self.assertRaisesRegex(AssertionError, saying, action, *args, **more)

    def where(self, *names):
        locations = self.m1.locations()
        return [locations[name] for name in names]


class Resources(Scheduling):
    def test_reserved_memory_outweighs_the_number_of_instances(self):
        self.m1.create("large", "m1", config=memory(0.9))
        for number in range(4):
            self.m1.create(f"small{number}", f"m{2 + number % 2}")
        rows = self.m1.troupe("placement", "explain", "--config", "limits.memory=1MiB", "-f", "csv", "-c", "nis").stdout.split()
        scores = {name: int(score) for name, _, score in (row.split(",") for row in rows)}
        self.assertGreater(scores["m1"], scores["m2"] + 10)
        self.m1.create("next")
        self.assertIn(self.where("next"), (["m2"], ["m3"]))

    def test_overcommitment_raises_a_warning_until_a_ratio_limits_it(self):
        def warnings():
            return [one["location"] for one in self.m1.get("/1.0/warnings?recursion=1") if "overcommitted" in one["type"] and one["status"] == "new"]
        self.m1.create("huge", "m2", config=memory(8))
        self.assertEqual(eventually(warnings, "a warning"), ["m2"])
        self.configure({"overcommit.memory": "1.5"})
        self.assertRefused("m3 has too little unreserved memory", self.m1.create, "second", config=memory(8))
        self.m1.create("fits", config=memory(1.4))
        self.assertRefused("cluster.overcommit.memory", self.m3.must, "PATCH", "/1.0/instances/fits", {"config": memory(1.6)})
        self.assertRefused("cluster.overcommit.memory", self.m1.troupe, "move", "fits", "--target", "m2")
        eventually(lambda: not warnings(), "the end of the warning")
        for value in ("0", "-1", "nan", "1e3", "1,5"):
            self.assertRefused("must be a number", self.configure, {"overcommit.cpu": value})

    def test_the_failover_reserve_keeps_one_member_free(self):
        self.configure({"failover_reserve": "true"})
        for number in range(4):
            self.m1.create(f"c{number}", config=memory(0.45))
        self.assertRefused("loss of one member", self.m2.create, "more", config=memory(0.45))
        self.assertRefused("loss of one member", self.m2.must, "PATCH", "/1.0/instances/c0", {"config": memory(0.9)})


class Rules(Scheduling):
    def test_concurrent_launches_through_all_members_never_share_a_member(self):
        body = {"source": {"type": "none"}, "config": self.group("apart", "spread")}
        with ThreadPoolExecutor(9) as pool:
            results = list(pool.map(lambda number: self.cluster[number % 3].outcome("POST", "/1.0/instances", body | {"name": f"c{number}"}), range(9)))
        self.cluster.await_online()
        self.assertEqual(sorted(self.m1.locations().values()), ["m1", "m2", "m3"], results)
        self.assertEqual(sum('placement group "apart"' in error for _, error in results), 6, results)

    def test_a_member_that_lags_knows_a_new_group(self):
        leader = self.cluster.leader()
        late = next(one for one in self.cluster if one is not leader)
        for number in range(6):
            late.process.send_signal(signal.SIGSTOP)
            try:
                leader.must("POST", "/1.0/placement-groups", {"name": f"g{number}", "config": {"policy": "spread", "rigor": "strict"}})
            finally:
                late.process.send_signal(signal.SIGCONT)
            if number % 2:
                late.create(f"c{number}", late.member, config={"placement.group": f"g{number}"})
            else:
                late.must("PATCH", f"/1.0/placement-groups/g{number}", {"description": "changed"})
        self.cluster.await_online()

    def test_contradictions_are_refused_on_every_path(self):
        apart = self.group("apart", "spread")
        self.m1.create("a", "m1", config=apart)
        self.m1.create("b", "m1")
        self.m1.must("POST", "/1.0/profiles", {"name": "extra"})
        self.addCleanup(self.m1.must, "DELETE", "/1.0/profiles/extra")
        self.m1.lxc("profile", "add", "b", "extra")
        backup = self.m1.home / "a.tar.gz"
        self.m1.lxc("export", "a", backup)
        for words in (["config", "set", "b", "placement.group=apart"], ["profile", "set", "extra", "placement.group=apart"],
                      ["copy", "a", "c", "--target", "m1"]):
            self.refused(self.m1, *words, saying='another instance of placement group "apart"')
        self.assertIn("another instance", self.m1.outcome("POST", "/1.0/instances?target=m1", backup.read_bytes(),
                                                          {"Content-Type": "application/octet-stream", "X-LXD-name": "c"})[1])
        self.m1.lxc("copy", "a", "c")
        self.assertRefused("another instance", self.m1.troupe, "move", "c", "--target", "m1")
        self.assertRefused("only some instances", self.m1.troupe, "placement-group", "set", "apart", "policy=compact")
        self.assertRefused("in use", self.m1.troupe, "placement-group", "delete", "apart")
        self.assertRefused("does not exist", self.m1.create, "d", config={"placement.group": "nowhere"})
        self.refused(self.m1, "config", "set", "b", "placement.members=m2", saying="excluded by placement.members")
        self.refused(self.m1, "config", "set", "b", "placement.members=m1,,", saying="must be MEMBER")
        self.m1.lxc("rename", "a", "renamed")
        self.assertEqual(sorted(self.m1.get("/1.0/placement-groups/apart")["used_by"]), ["/1.0/instances/c", "/1.0/instances/renamed"])

    def test_an_evacuation_and_its_restore_obey_the_rules(self):
        together, apart = self.group("together", "compact"), self.group("apart", "spread")
        self.m1.create("t0", "m2", config=together)
        for name in ("t1", "t2"):
            self.m1.create(name, config=together)
        self.m1.create("a0", "m2", config=apart)
        self.m1.create("a1", "m1", config=apart)
        self.m1.create("bound", "m2", config={"placement.members": "!m3"})
        self.m1.create("fond", config={"placement.members": "m2", "placement.members.rigor": "permissive"})
        self.m1.troupe("cluster", "evacuate", "m2")
        self.assertIn(self.where("t0", "t1", "t2"), (3 * ["m1"], 3 * ["m3"]))
        self.assertEqual(self.where("a0", "bound"), ["m3", "m1"])
        self.m1.troupe("cluster", "restore", "m2")
        self.assertEqual(self.where("t0", "t1", "t2", "a0", "bound", "fond"), 6 * ["m2"])

    def test_a_failover_obeys_the_rules(self):
        together, apart = self.group("together", "compact"), self.group("apart", "spread")
        for name, member, config in (("t0", "m3", together), ("t1", "m3", together), ("a0", "m3", apart), ("a1", "m1", apart)):
            self.m1.create(name, member, profiles=["default", "shared"], config=config)
        self.configure({"offline_threshold": "3"})
        self.m3.kill()
        try:
            eventually(lambda: self.m1.members()["m3"]["status"] == "Offline", "an offline member")
            self.m1.troupe("cluster", "failover", "m3", "--yes")
        finally:
            self.m3.start()
            self.configure({"offline_threshold": ""})
            self.cluster.await_online()
        self.assertIn(self.where("t0", "t1", "a0"), (["m1", "m1", "m2"], 3 * ["m2"]))

    def test_a_restricted_project_may_not_choose_members(self):
        self.m1.must("POST", "/1.0/projects", {"name": "tenant", "config": {"restricted": "true", "features.profiles": "false"}})
        self.addCleanup(self.m1.must, "DELETE", "/1.0/projects/tenant")
        self.group("apart", "spread")
        for config, saying in (({"placement.members": "m1"}, "restricted.cluster.target"), ({"placement.members.rigor": "permissive"}, "restricted.cluster.target"),
                               ({"placement.group": "apart"}, "does not exist")):
            self.assertRefused(saying, self.m1.must, "POST", "/1.0/instances?project=tenant", {"name": "c", "source": {"type": "none"}, "config": config})


class Removal(Scheduling):
    def test_no_rule_makes_a_forced_removal_lose_an_instance(self):
        self.m1.create("bound", "m3", profiles=["default", "shared"], config={"placement.members": "m3"})
        self.configure({"offline_threshold": "3"})
        self.m3.kill()
        eventually(lambda: self.m1.members()["m3"]["status"] == "Offline", "an offline member")
        self.assertRefused("excluded by placement.members", self.m1.troupe, "cluster", "failover", "m3", "--yes")
        self.m1.troupe("cluster", "remove", "m3", "--force", "--yes")
        self.assertIn(self.where("bound"), (["m1"], ["m2"]))


class Rebalancing(Scheduling):
    def crowd(self, count, share, **config):
        names = [self.m1.name(f"c{number}") for number in range(count)]
        for name in names:
            self.m1.create(name, "m1", start=True, config=memory(share) | config)
        return names

    def plan(self, *words):
        return json.loads(self.m2.troupe("cluster", "rebalance", "-f", "json", *words).stdout)

    def test_a_plan_is_shown_and_then_run(self):
        names = self.crowd(3, 0.3)
        self.assertIn("Not movable: 3 (A move would restart it", self.m2.troupe("cluster", "rebalance").stdout)
        for name in names:
            self.m1.lxc("config", "set", name, "cluster.rebalance=restart")
        plan = self.plan("--batch", "5")
        self.assertEqual(sorted(move["to"] for move in plan["moves"]), ["m2", "m3"])
        self.assertRegex(plan["moves"][0]["reason"], "Reserved memory is 90% on m1 and 0% on m")
        self.assertTrue(all(move["gain"] > 0 and not move["live"] for move in plan["moves"]))
        self.assertEqual(len(json.loads(self.m3.troupe("bus", "call", "cluster.planRebalance").stdout)["moves"]), 1)
        self.assertEqual(self.where(*names), 3 * ["m1"])

        self.assertEqual(len(self.plan("--run")["moves"]), 1)
        self.m3.troupe("bus", "call", "cluster.rebalance", '{"batch": 5}', "--wait")
        self.cluster.await_online()
        self.assertEqual(sorted(self.where(*names)), ["m1", "m2", "m3"])
        self.assertEqual([len(self.cluster.runners(name)) for name in names], [1, 1, 1])
        self.assertEqual(self.plan("--batch", "5", "--run")["moves"], [])
        events = [frame["metadata"] for frames in self.m1.events().values() for _, frame in frames if frame["type"] == "lifecycle"]
        self.assertEqual(sum(one["action"] == "instance-rebalancing" and one["source"].split("/")[-1] in names for one in events), 2)

    def test_it_resumes_after_a_kill(self):
        names = self.crowd(3, 0.3, **{"cluster.rebalance": "restart", "boot.host_shutdown_timeout": "0"})
        request = ("POST", "/1.0/cluster/rebalance", {"batch": 5}, {"Idempotency-Key": names[0]})
        self.m1.must("POST", "/internal/faults", {"arm": "instance.depart/accepted=kill"})
        url = self.m1.request(*request)[1]["operation"]
        self.m1.process.wait(60)
        self.m1.kill()
        self.m1.start()
        self.assertEqual(self.m1.request(*request)[1]["operation"], url)
        self.assertEqual(self.m1.get(f"{url}/wait")["err"], "")
        self.cluster.await_online()
        self.assertEqual(sorted(self.where(*names)), ["m1", "m2", "m3"])
        self.assertEqual([len(self.cluster.runners(name)) for name in names], [1, 1, 1])

    def test_a_vm_moves_live_and_a_container_stays(self):
        # The members share one host, so each reports the VM's CPU use as its own, and a move seems to unbalance the CPUs.
        # The container's reservation makes the gain of moving 512 MiB larger than that loss can be, on a host of any size.
        (container,), name = self.crowd(1, MEMORY / (64 << 20)), self.m1.name("vm")
        self.plan()  # the next plan measures from now, so it includes the boot
        take_image(self.m1, "busybox", "--vm")
        self.m1.lxc("launch", "busybox-vm", name, "--vm", "--target", "m1", "-c", "limits.memory=512MiB", "-c", "migration.stateful=true", "-c", "boot.profile=micro")
        await_agent(self.m1, name)
        self.m1.exec(name, "sh", "-c", "echo kept >/run/in-memory")
        (move,) = self.plan("--batch", "5", "--run")["moves"]
        self.assertEqual((move["name"], move["live"]), (name, True))
        self.cluster.await_online()
        self.assertEqual(self.where(container, name), ["m1", move["to"]])
        await_agent(self.m1, name)
        self.assertEqual(self.m1.exec(name, "cat", "/run/in-memory").stdout, "kept\n")

    def test_the_leader_rebalances_by_itself(self):
        names = self.crowd(2, 0.4, **{"cluster.rebalance": "restart"})
        self.configure({"rebalance.interval": "1"})
        eventually(lambda: len(set(self.where(*names))) == 2, "a move")
        self.assertIn("It has moved recently", eventually(lambda: "".join(one["reason"] for one in self.plan()["unmovable"] if "recently" in one["reason"]), "a cooldown"))

    def test_invalid_limits_are_refused(self):
        for query in ("batch=x", "batch=1001", "threshold=101", "threshold=-1"):
            self.assertEqual(self.m2.request("GET", f"/1.0/cluster/rebalance?{query}")[0], 400, query)
        self.assertRefused("batch", self.m2.must, "POST", "/1.0/cluster/rebalance", {"batch": 5000})
        self.assertEqual(self.m2.troupe("cluster", "rebalance", "--batch", "0", check=False).returncode, 2)


if __name__ == "__main__":
    unittest.main()
