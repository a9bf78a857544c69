"""What clients and guests can see between two commands."""

import calendar
import dataclasses
import math
import time

from model.refs import Ref, is_true, owner_of
from world.records import Log

HOLDERS = ("instance", "storage_volume", "host_directory")  # the types that guests write to
COPIES = ("instance_snapshot", "storage_volume_snapshot", "trash_entry", "backup", "archive", "image")

# With one of these keys, an instance can end, restart or stall by itself.
FRAGILE_KEYS = ("limits.memory", "limits.processes", "limits.kernel.", "limits.cpu.allowance", "health.", "oci.", "security.syscalls.", "boot.autorestart")


@dataclasses.dataclass(frozen=True)
class Resource:
    ref: Ref
    type: str
    id: str
    body: dict
    version: int = 0

    @property
    def key(self):
        """It outlasts a rename."""
        return self.ref.site, self.id

    @property
    def config(self):
        return self.body.get("expanded_config") or self.body.get("config") or {}

    @property
    def status(self):
        return self.body.get("status") if self.type == "instance" else None

    @property
    def host(self):
        location = self.body.get("location", "none")
        return self.ref.site if location in ("none", "") else location

    @property
    def expiry(self):
        text = self.body.get("expires_at") or "0"
        return math.inf if text < "1971" else calendar.timegm(time.strptime(text[:19], "%Y-%m-%dT%H:%M:%S"))

    @property
    def is_application(self):
        return self.config.get("image.type") == "oci"

    @property
    def is_vm(self):
        return self.type == "instance" and self.body["type"] == "virtual-machine"

    @property
    def is_replica(self):
        return "user.troupe.replica.job" in self.config

    @property
    def is_fragile(self):
        return any(key.startswith(FRAGILE_KEYS) for key in self.config) or "broken" in self.config.get("image.oci.command", "")

    @property
    def pool(self):
        if self.type == "instance":
            return next((disk.get("pool") for disk in self.devices("disk").values() if disk.get("path") == "/"), None)
        return self.body.get("pool")

    def devices(self, type_name):
        return {name: device for name, device in (self.body.get("expanded_devices") or {}).items() if device.get("type") == type_name}

    def writable_disks(self):
        """Those besides the root disk."""
        return {name: disk for name, disk in self.devices("disk").items() if disk.get("source") and not is_true(disk.get("readonly"))}


@dataclasses.dataclass(frozen=True)
class Content:
    """What a root disk, a volume or a directory of the host has."""

    log: Log = Log()
    files: tuple[tuple[str, str], ...] = ()  # what the operator has put below /srv


@dataclasses.dataclass
class State:
    synced: dict[str, int]  # the last record of each segment, before anything else was read
    resources: dict[Ref, Resource] = dataclasses.field(default_factory=dict)
    contents: dict[tuple, Content] = dataclasses.field(default_factory=dict)  # by the keys of the holders
    unreadable: set[tuple] = dataclasses.field(default_factory=set)  # keys of holders whose content is an earlier one
    unlisted: dict[Ref, str] = dataclasses.field(default_factory=dict)  # the jobs that do not list their backups, with the errors
    fullness: dict[tuple[str, str], float] = dataclasses.field(default_factory=dict)  # by host and pool
    hosts_on: frozenset[str] = frozenset()
    guests: frozenset = frozenset()  # those that ran before anything else was read
    guest_count: int = 0  # of all that had started by then
    collision_count: int = 0
    events: dict[tuple, list[dict]] = dataclasses.field(default_factory=dict)  # of the whole run, by the keys of their resources
    synced_afterwards: dict[str, int] = dataclasses.field(default_factory=dict)
    time: float = 0

    def of_type(self, *types):
        return [resource for resource in self.resources.values() if resource.type in types]

    def below(self, ref):
        return [resource for resource in self.resources.values() if ref.covers(resource.ref)]

    def by_key(self):
        return {resource.key: resource for resource in self.resources.values()}

    def content_at(self, ref):
        resource = self.resources.get(ref)
        return self.contents.get(resource.key) if resource and resource.key not in self.unreadable else None

    def project_config(self, site, project):
        resource = self.resources.get(Ref(site, f"projects/{project}"))
        return resource and resource.config

    def sees(self, host):
        """Whether the host's instances are in this state. Those of a removed member are not."""
        members = [member.ref.name for member in self.of_type("cluster_member")]
        return host in self.hosts_on and (not members or host in members)

    def source_of(self, instance, disk):
        """The volume or the host's directory that a disk of this instance leads to."""
        site, project = instance.ref.site, instance.ref.project
        if not disk.get("pool"):
            return Ref(instance.host, "host" + disk["source"])
        path = f"storage-pools/{disk['pool']}/volumes/custom/{disk['source'].partition('/')[0]}"
        return Ref(site, path, owner_of(path, project, self.project_config(site, project)))
