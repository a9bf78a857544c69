"""examples/python/keep_healthy.py, from the installed package, while it, a guest and a cluster member are killed."""

import os
import signal
import subprocess
import unittest

from cluster_e2e import SUBNET, ClusterTest
from python_package import ROOT, install, issue_token
from troupe_e2e import eventually

COUNT, LISTEN = 3, "192.0.2.11"
WEB_SERVER = "mkdir -p /www; hostname >/www/index.html; httpd -h /www"


class KeepHealthyTest(ClusterTest):
    @classmethod
    def furnish(cls):
        cls.first = first = cls.cluster[0]
        cls.image = first.name("web")
        first.troupe("config", "set", "cluster.offline_threshold=11")
        first.troupe("network", "create", "fan0", "bridge.mode=fan")
        first.troupe("profile", "device", "set", "default", "eth0", "network=fan0")
        first.troupe("network", "load-balancer", "create", "fan0", LISTEN)
        cls.cluster.switch.ip(f"address add {SUBNET}.100/24 dev whole", f"route add {LISTEN} via {first.ip}")
        cls.publish_image()
        (first.home / "cluster.crt").write_text(first.get("/1.0")["environment"]["certificate"])
        cls.env = {**install(first.home / "root"), "TROUPE_TOKEN": issue_token(first), "TROUPE_SERVER_CERT": str(first.home / "cluster.crt")}

    @classmethod
    def publish_image(cls):
        cls.first.create(cls.image, cls.first.member, start=True)
        cls.first.exec(cls.image, "sh", "-c", f"echo '{WEB_SERVER}' >>/etc/init.d/rcS")
        cls.first.turn("stop", cls.image, force=True)
        cls.first.troupe("publish", cls.image, "--alias", cls.image)
        cls.first.delete(cls.image)

    def start_controller(self, member):
        """It connects to that member first."""
        program = self.first.home / "root/usr/share/doc/python3-troupe/examples/keep_healthy.py"
        urls = [f"https://{one.https}" for one in sorted(self.cluster, key=lambda one: one is not member)]
        process = subprocess.Popen([*self.cluster.switch.enter, program, self.image, str(COUNT), "fan0", LISTEN, *urls], env=self.env)
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        return process

    def answering(self):
        """The guests that answer through the load balancer; none if a request fails."""
        done = self.cluster.switch.run("curl", "-sf", "--fail-early", "--noproxy", "*", "-m", "2", *[f"http://{LISTEN}/"] * 4 * COUNT, check=False)
        return set() if done.returncode else set(done.stdout.split())

    def await_service(self, what, lost=frozenset()):
        def is_complete():
            names = self.first.locations().keys() - lost
            backends = {one["name"] for one in self.first.get(f"/1.0/networks/fan0/load-balancers/{LISTEN}")["backends"]}
            return len(names) == COUNT and names == backends == self.answering()
        eventually(is_complete, f"{COUNT} guests behind the load balancer {what}")

    def pid_of(self, name):
        return self.first.get(f"/1.0/instances/{name}/state")["pid"]

    def kill_member(self, member):
        """Kills its daemon and its guests, and returns their names."""
        guests = {name: self.pid_of(name) for name, location in self.first.locations().items() if location == member.member}
        member.kill()
        for pid in guests.values():
            os.kill(pid, signal.SIGKILL)
        return set(guests)

    def test_it_has_at_most_40_lines(self):
        self.assertLessEqual(len((ROOT / "examples/python/keep_healthy.py").read_text().splitlines()), 40)

    def test_the_service_survives_all_kills(self):
        controller, guest = self.start_controller(self.first), f"{self.image}-0"
        eventually(self.first.locations, "the first instance")
        controller.kill()
        controller = self.start_controller(self.first)
        self.await_service("after a kill of the controller in the middle of its work")

        controller.kill()
        self.first.delete(guest)
        victim = next(one for one in self.cluster[1:] if one.member in self.first.locations().values())  # the first one has the listen address
        controller = self.start_controller(victim)
        self.await_service("after a deletion that the controller has missed")

        os.kill(pid := self.pid_of(guest), signal.SIGKILL)
        self.first.await_restart(guest, pid)
        self.await_service("after a kill of a guest")

        self.first.exec(guest, "sh", "-c", "kill -9 $(pidof httpd)")
        self.await_service("after a kill of a web server")

        self.await_service("after a kill of the controller's member", self.kill_member(victim))
        victim.start()
        self.await_service("after the return of the member")
        self.assertIsNone(controller.poll())


if __name__ == "__main__":
    unittest.main()
