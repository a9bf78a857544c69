"""A real LXD or Incus with something of everything, and the cases of `troupe takeover` for one storage driver."""

import concurrent.futures
import hashlib
import io
import json
import os
import pathlib
import signal
import tarfile
import unittest

from busybox_image import busybox_file
from identities import free_port
from real_lxd import Lxd
from troupe_e2e import BIN, COMMAND_SECONDS, Daemon, eventually, require_root

# The guest's view: content, owners and modes. /data is a custom volume.
DESCRIBE = "cd /; for f in root/file root/owned data/shared; do [ ! -e $f ] || echo $f $(sha256sum <$f) $(stat -c '%u:%g %a' $f); done"
FILL = "head -c 100000 /dev/urandom >/root/file; echo mine >/root/owned; chown 1000:1001 /root/owned; chmod 640 /root/owned"
VM_DISK = "backup/virtual-machine.img"
COUNT = int(os.environ.get("TROUPE_INSTANCES", 4))


def is_alive(pid):
    try:
        return pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(") ")[2][0] != "Z"
    except (FileNotFoundError, ProcessLookupError):
        return False


class FurnishedServer(unittest.TestCase):
    """`old` has two projects, `count` running containers, and `stopped` ones. `daemon` is empty."""

    kind = Lxd
    driver = "btrfs"
    pool_config = None
    program = "trouped"
    count = COUNT
    has_extras = True
    vm = None  # a stopped one, if the old server can have VMs

    @classmethod
    def setUpClass(cls):
        require_root()
        if not cls.kind.is_installed():
            raise unittest.SkipTest(f"{cls.kind.program} is not installed")
        cls.daemon = Daemon("dir")
        cls.daemon.program = BIN / cls.program
        cls.addClassCleanup(cls.close_both)
        cls.old = None
        cls.daemon.start()
        cls.old = cls.kind(cls.daemon.home, cls.driver, cls.daemon.bridge, cls.daemon.subnet, pool_config=cls.pool_config)
        assert cls.old.is_ready(), "the old server does not start"
        cls.furnish()

    @classmethod
    def close_both(cls):
        if cls.old:
            cls.takeover("--undo", check=False)
            cls.stop_old_server()
        problems = cls.daemon.close()
        assert not problems, problems

    @classmethod
    def stop_old_server(cls):
        """After an undo, it is no longer the process that the test has started."""
        if (cls.old.dir / "unix.socket").exists() and not cls.is_troupe():
            for project, name in cls.instances():
                cls.lxc("delete", "-f", name, "--project", project, check=False)
            cls.lxc("profile", "delete", "extra", check=False)
            cls.lxc("image", "delete", "busybox", check=False)
            cls.lxc("storage", "volume", "delete", "default", "data", "--project", "two", check=False)
            cls.lxc("query", "-X", "PUT", "/1.0/profiles/default?project=two", "-d", "{}", check=False)
            pid = cls.query("/1.0")["environment"]["server_pid"]
            cls.old.close()
            if is_alive(pid):
                os.kill(pid, signal.SIGPWR)
                eventually(lambda: not is_alive(pid), "the end of the old server")
            cls.old.unmount()

    @classmethod
    def lxc(cls, *args, **more):
        """The old server's client with its own settings, whichever server has the socket."""
        return cls.old.lxc(*args, **more)

    @classmethod
    def query(cls, path):
        return json.loads(cls.lxc("query", path).stdout)

    @classmethod
    def takeover(cls, *options, **more):
        return cls.daemon.troupe("takeover", "--from", cls.old.dir, "--yes", *options, timeout=10 * COMMAND_SECONDS, **more)

    @classmethod
    def is_troupe(cls):
        return "troupe_version" in cls.query("/1.0")["environment"]

    @classmethod
    def instances(cls):
        return sorted((each["project"], each["name"]) for each in cls.query("/1.0/instances?recursion=1&all-projects=true"))

    @classmethod
    def inside(cls, instance, script):
        return cls.lxc("exec", instance[1], "--project", instance[0], "--", "sh", "-c", script).stdout

    @classmethod
    def furnish(cls):
        bridge, subnet, lxc = cls.daemon.bridge, cls.daemon.subnet, cls.lxc
        cls.image = busybox_file(cls.daemon, BIN / "troupe", BIN.parent / "test-images")
        lxc("image", "import", cls.image, "--alias", "busybox")
        lxc("project", "create", "two", "-c", "features.images=false", "-c", "limits.containers=100")
        lxc("profile", "edit", "default", "--project", "two", stdin=lxc("profile", "show", "default").stdout)
        lxc("profile", "create", "extra")
        lxc("profile", "set", "extra", "user.note=kept")
        cls.running = [("two" if number % 2 else "default", cls.daemon.name(f"c{number}")) for number in range(cls.count)]
        options = {0: ("-p", "default", "-p", "extra"), 2: ("-c", "security.idmap.isolated=true"), 3: ("-c", "security.privileged=true")}
        for number, (project, name) in enumerate(cls.running):
            lxc("init", "busybox", name, "--project", project, *options.get(number, ()))
            if number < 2:
                lxc("storage", "volume", "create", "default", "data", "--project", project)
                lxc("storage", "volume", "attach", "default", "data", name, "/data", "--project", project)
            lxc("start", name, "--project", project)
            cls.inside((project, name), FILL + "; [ ! -d /data ] || { echo then >/data/shared; chown 7:8 /data/shared; }; sync")
            lxc("snapshot", *["create"] * (cls.kind is not Lxd), name, "snap-0", "--project", project)
        cls.first = cls.running[0][1]
        lxc("query", "-X", "POST", "/1.0/storage-pools/default/volumes/custom/data/snapshots", "-d", '{"name": "old"}', "--wait")
        cls.at_snapshot = cls.inside(cls.running[0], DESCRIBE)
        cls.inside(cls.running[0], FILL + "; echo now >/data/shared")
        if cls.has_extras:
            cls.furnish_extras(bridge, subnet)

    @classmethod
    def furnish_extras(cls, bridge, subnet):
        lxc = cls.lxc
        origin, cls.clone = cls.daemon.name("origin"), cls.daemon.name("clone")
        lxc("init", "busybox", origin)
        lxc("copy", origin, cls.clone)
        lxc("delete", origin)
        lxc("storage", "volume", "create", "default", "raw", "--type=block", "size=8MiB")
        lxc("network", "acl", "create", "web")
        lxc("network", "acl", "rule", "add", "web", "ingress", "action=allow", "protocol=tcp", "destination_port=80")
        lxc("network", "forward", "create", bridge, "192.0.2.7", f"target_address={subnet}.9")
        address = f"127.0.0.1:{free_port()}"
        lxc("config", "set", f"core.https_address={address}")
        token = lxc("config", "trust", "add", *["--name"] * (cls.kind is Lxd), "laptop").stdout.split()[-1]
        lxc("remote", "add", "office", token)
        if "qemu" in cls.query("/1.0")["environment"]["driver"]:
            cls.furnish_vm()

    @classmethod
    def export_vm(cls):
        cls.lxc("export", cls.vm, cls.daemon.home / "vm.tar", "--compression", "none", "--instance-only")
        return tarfile.open(cls.daemon.home / "vm.tar")

    @classmethod
    def furnish_vm(cls):
        """An import is the one way to fill its disk on every driver."""
        cls.vm = cls.daemon.name("vm")
        cls.lxc("init", cls.vm, "--vm", "--empty", "-c", "limits.memory=128MiB", "-c", "security.secureboot=false", "-d", "root,size=8MiB")
        with cls.export_vm() as empty, tarfile.open(cls.daemon.home / "filled.tar", "w") as filled:
            for entry in empty:
                content = empty.extractfile(entry) if entry.isfile() else None
                filled.addfile(entry, io.BytesIO(os.urandom(entry.size)) if entry.name == VM_DISK else content)
        cls.lxc("delete", cls.vm)
        cls.lxc("import", cls.daemon.home / "filled.tar")
        cls.lxc("snapshot", *["create"] * (cls.kind is not Lxd), cls.vm, "snap-0")

    @classmethod
    def address_of(cls, instance):
        def look():
            nic = (cls.query(f"/1.0/instances/{instance[1]}/state?project={instance[0]}")["network"] or {}).get("eth0", {})
            return [(nic["hwaddr"], each["address"]) for each in nic.get("addresses", []) if each["family"] == "inet"]
        return eventually(look, f"the address of {instance}")

    @classmethod
    def state(cls):
        """What must be the same on both servers."""
        def listed(path, *fields):
            return sorted(json.dumps([each.get(field) or None for field in fields], sort_keys=True) for each in cls.query(path))
        out = {instance: (cls.inside(instance, DESCRIBE), cls.address_of(instance)) for instance in cls.running}
        for each in cls.query("/1.0/instances?recursion=2&all-projects=true"):
            config = {key: value for key, value in each["config"].items() if not key.startswith(("volatile.", "image.vm_")) or key in ("volatile.uuid", "volatile.cloud-init.instance-id")}
            out["instance", each["project"], each["name"]] = (each["status"], config, each["devices"], each["profiles"], [s["name"] for s in each["snapshots"] or []])
        for project in ("default", "two"):
            out["profiles", project] = listed(f"/1.0/profiles?recursion=1&project={project}", "name", "config", "devices")
            out["volumes", project] = sorted(url.partition("?")[0] for url in cls.query(f"/1.0/storage-pools/default/volumes/custom?project={project}") if "/old" not in url)
        if cls.vm:
            with cls.export_vm() as exported:
                out["vm"] = hashlib.sha256(exported.extractfile(VM_DISK).read()).hexdigest()
        bridge = cls.daemon.bridge
        return out | {"projects": listed("/1.0/projects?recursion=1", "name", "config", "description"), "network": cls.query(f"/1.0/networks/{bridge}")["config"],
                      "images": listed("/1.0/images?recursion=1", "fingerprint", "aliases", "properties", "size"),
                      "volume snapshots": [url.partition("?")[0] for url in cls.query("/1.0/storage-pools/default/volumes/custom/data/snapshots")],
                      "forwards": listed(f"/1.0/networks/{bridge}/forwards?recursion=1", "listen_address", "config"),
                      "acls": listed("/1.0/network-acls?recursion=1", "name"), "certificates": listed("/1.0/certificates?recursion=1", "fingerprint", "name")}

    def assert_troupe_is_empty(self):
        for kind in ("storage-pools", "images", "certificates", "instances?all-projects=true"):
            self.assertEqual(self.daemon.get(f"/1.0/{kind}"), [], kind)
        self.assertEqual((self.daemon.get("/1.0/projects"), self.daemon.get("/1.0")["config"]), (["/1.0/projects/default"], {}))
        self.assertEqual([*(self.daemon.dir / "storage-pools").iterdir(), *(self.daemon.dir / "disks").iterdir()], [])


class TakeoverCases(FurnishedServer):
    """The cases run in the order of their names, and each continues the one before."""

    maxDiff = None

    def assert_no_traces(self):
        self.assertEqual([path.name for path in (self.old.dir / "storage-pools/default").iterdir() if path.name[0] == "." or path.name in ("snapshots", "disks")], [])

    def finish_and_keep_foreign_snapshots(self):
        """A subclass adds an administrator's snapshot, if its driver has those."""
        self.takeover("--finish")

    def delete_other_pools(self):
        """Those that a subclass has added."""

    def assert_pool_is_gone(self):
        """Where it is not in the state directory."""

    def database_hash(self):
        files = sorted(path for path in (self.old.dir / "database").rglob("*") if path.is_file())
        return hashlib.sha256(b"".join(path.read_bytes() for path in files)).hexdigest()

    def test_a_dry_run_lists_differences_and_obstacles(self):
        self.lxc("config", "set", self.clone, "nvidia.require.cuda=12")
        self.lxc("config", "device", "add", self.clone, "ib", "infiniband", "nictype=physical", "parent=ib0")
        refused = self.takeover("--dry-run", check=False)
        self.assertEqual(refused.returncode, 1)
        self.assertRegex(refused.stdout, f'(?s)behave differently.*{self.clone}.*user.lxd.nvidia.require.cuda.*prevent the takeover.*{self.clone}.*"ib"')
        snapshots = f"/1.0/instances/{self.clone}/snapshots"
        self.lxc("query", "--wait", "-X", "POST", snapshots, "-d", '{"name": "with-ib"}')
        self.lxc("config", "device", "remove", self.clone, "ib")
        self.assertRegex(self.takeover("--dry-run", check=False).stdout, '(?s)prevent the takeover.*with-ib.*"ib"')
        self.lxc("query", "--wait", "-X", "DELETE", f"{snapshots}/with-ib")
        self.lxc("config", "unset", self.clone, "nvidia.require.cuda")
        self.assertNotIn("These", self.takeover("--dry-run").stdout)
        self.assertFalse(self.is_troupe())
        self.assert_troupe_is_empty()

    def test_a_server_that_is_being_changed_is_not_stopped(self):
        pid, count = self.query("/1.0")["environment"]["server_pid"], 0
        with concurrent.futures.ThreadPoolExecutor() as threads:
            attempt = threads.submit(self.takeover, check=False)
            while not attempt.done():
                count += 1
                self.lxc("profile", "set", "extra", f"user.count={count}")
        self.assertRegex(attempt.result().stderr, r"was changed meanwhile \((profile|instance)-updated /1.0/")
        self.assertEqual(self.query("/1.0")["environment"]["server_pid"], pid)
        self.assert_troupe_is_empty()

    def test_b_everything_arrives(self):
        before = self.state()
        self.takeover()
        self.assertTrue(self.is_troupe())
        type(self).database = self.database_hash()
        self.assertEqual(self.state(), before)
        self.assertIn(self.first, self.lxc("list", "office:", "-c", "n", "-f", "csv").stdout, "the remote has the old certificates")
        stored = self.daemon.dir / "images" / self.query("/1.0/images/aliases/busybox")["target"]
        self.assertEqual(stored.stat().st_nlink, 2, "the image is not copied")
        self.daemon.stop(signal.SIGKILL)
        self.daemon.start()
        self.assertEqual(self.state(), before)

    def test_c_snapshots_and_images_are_usable(self):
        copy, fresh = ("default", self.daemon.name("copy")), ("default", self.daemon.name("fresh"))
        self.daemon.lxc("storage", "volume", "copy", "default/data/old", "default/data-old")
        self.daemon.lxc("copy", f"{self.first}/snap-0", copy[1], "-d", "data,source=data-old")
        self.daemon.lxc("init", "busybox", fresh[1])
        self.daemon.lxc("start", copy[1], fresh[1])
        self.assertEqual(self.inside(copy, DESCRIBE), self.at_snapshot)
        self.assertEqual(self.inside(fresh, "stat -c %u /bin/busybox"), "0\n")
        refused = self.takeover("--undo", check=False)
        self.assertEqual(refused.returncode, 1)
        self.assertRegex(refused.stdout, f"(?s)does not know these.*instance default/{copy[1]}.*default/default/data-old")
        self.daemon.lxc("delete", "-f", copy[1], fresh[1])
        self.daemon.lxc("storage", "volume", "delete", "default", "data-old")

    def test_d_an_undo_returns_the_present_data(self):
        for instance in self.running:
            self.inside(instance, FILL)
        self.daemon.lxc("start", self.clone)
        if self.vm:
            self.daemon.lxc("start", self.vm)
            self.daemon.lxc("stop", "-f", self.vm)
        self.daemon.lxc("rename", f"{self.first}/snap-0", f"{self.first}/renamed")
        self.daemon.lxc("rename", f"{self.first}/renamed", f"{self.first}/snap-0")
        before = self.state()
        self.assertEqual(self.database_hash(), self.database, "the old database is not written")
        self.takeover("--undo")
        self.assertFalse(self.is_troupe())
        self.assertEqual(self.state(), before)
        self.assertEqual(self.inside(("default", self.clone), "stat -c %u /bin/busybox"), "0\n")
        self.assert_troupe_is_empty()
        self.assert_no_traces()

    def test_e_the_old_server_can_use_its_snapshots_and_images(self):
        self.lxc("stop", "-f", self.first)
        self.lxc("query", "-X", "PUT", "/1.0/storage-pools/default/volumes/custom/data", "-d", '{"restore": "old"}')
        self.lxc(*(["restore"] if self.kind is Lxd else ["snapshot", "restore"]), self.first, "snap-0")
        self.lxc("start", self.first)
        self.assertEqual(self.inside(self.running[0], DESCRIBE), self.at_snapshot)
        self.lxc("init", "busybox", self.daemon.name("again"))

    def test_f_after_the_finish_everything_can_be_deleted(self):
        self.takeover()
        self.finish_and_keep_foreign_snapshots()
        self.assertIn("no takeover to undo", self.takeover("--undo", check=False).stderr)
        for project, name in self.instances():
            self.daemon.lxc("delete", "-f", name, "--project", project)
        self.daemon.lxc("storage", "volume", "delete", "default", "data", "--project", "two")
        self.daemon.lxc("project", "delete", "two")
        for volume in ("data", "raw"):
            self.daemon.lxc("storage", "volume", "delete", "default", volume)
        self.daemon.lxc("profile", "device", "remove", "default", "root")
        self.daemon.lxc("storage", "delete", "default")
        self.delete_other_pools()
        self.assert_pool_is_gone()
        self.assertEqual([*(self.daemon.dir / "storage-pools").iterdir(), *(self.daemon.dir / "disks").iterdir()], [])
        self.old.unmount()
