"""The kinds of resource that commands name, and the few names that each has, so that commands collide."""

import dataclasses
import re

from world.settings import POOLS


@dataclasses.dataclass(frozen=True)
class Kind:
    name: str
    path: str  # with the fields of a command. The last one is the resource's own name
    names: tuple[str, ...]
    created_by: str | None  # the action to run first if a command needs such a resource

    @property
    def fields(self):
        return re.findall(r"\{(\w+)\}", self.path)

    def fields_of(self, path):
        """None if the path is of another kind."""
        found = re.fullmatch(re.sub(r"\{(\w+)\}", r"(?P<\1>[^/]+)", self.path), path)
        return found and found.groupdict()


VOLUME = "storage-pools/{pool}/volumes/custom/{volume}"
KINDS = {each.name: each for each in (
    Kind("instance", "instances/{instance}", ("web", "db", "test", "web-old"), "launch"),
    Kind("snapshot", "instances/{instance}/snapshots/{snapshot}", ("monday", "tuesday", "snap0"), "snapshot"),
    Kind("device", "instances/{instance}/devices/{device}", ("extra", "second"), "volume_attach"),
    Kind("template", "instances/{instance}/templates/{template}", ("motd.tpl", "hosts.tpl"), "template_create"),
    Kind("pool", "storage-pools/{pool}", (*POOLS, "third"), "pool_create"),
    Kind("volume", VOLUME, ("data", "logs", "db-data"), "volume_create"),
    Kind("volume_snapshot", VOLUME + "/snapshots/{snapshot}", ("monday", "tuesday", "snap0"), "volume_snapshot"),
    Kind("profile", "profiles/{profile}", ("small", "large"), "profile_create"),
    Kind("profile_device", "profiles/{profile}/devices/{device}", ("extra", "second"), "volume_attach_profile"),
    Kind("project", "projects/{project}", ("shop", "acme", "staging"), "project_create"),
    Kind("alias", "images/aliases/{alias}", ("golden", "silver"), "publish_snapshot"),
    Kind("archive", "archives/{archive}", ("one.tar", "two.tar"), "export"),
    Kind("volume_archive", "volume-archives/{archive}", ("volume-one.tar", "volume-two.tar"), "volume_export"),
    Kind("entry", "trash/{entry}", ("web", "db", "data"), "delete_to_trash"),
    Kind("document", "documents/{document}", ("site", "stack"), "apply"),
    Kind("job", "backup-jobs/{job}", ("nightly", "weekly"), "job_create"),
    Kind("backup", "backup-jobs/{job}/backups/{instance}", ("web", "db"), "job_run"),
    Kind("replication", "replication-jobs/{replication}", ("standby",), "replication_create"),
    Kind("network", "networks/{network}", ("front", "back"), "network_create"),
    Kind("forward", "networks/{network}/forwards/{forward}", ("192.0.2.1", "192.0.2.2", "10.77.0.1"), "forward_create"),
    Kind("acl", "network-acls/{acl}", ("ssh", "no-mail"), "acl_create"),
    Kind("address_set", "network-address-sets/{address_set}", ("office", "partners"), "address_set_create"),
    Kind("zone", "network-zones/{zone}", ("one.example", "two.example"), "zone_create"),
    Kind("record", "network-zones/{zone}/records/{record}", ("www", "mail"), "record_create"),
    Kind("placement_group", "placement-groups/{placement_group}", ("apart", "together"), "placement_group_create"),
    Kind("cluster_group", "cluster/groups/{cluster_group}", ("fast", "slow"), "cluster_group_create"),
    Kind("member", "cluster/members/{member}", ("b", "c"), None),
    Kind("joiner", "cluster/tokens/{joiner}", ("d", "e"), "cluster_add"),
    Kind("invitee", "certificates/tokens/{invitee}", ("laptop", "monitor"), "trust_add"),
    Kind("group", "auth/groups/{group}", ("staff", "guests"), "group_create"),
    Kind("provider_group", "auth/identity-provider-groups/{provider_group}", ("sales", "support"), "provider_group_create"),
    Kind("identity", "auth/identities/bearer/{identity}", ("robot", "deployer"), "identity_create"),
    Kind("sink", "sinks/{sink}", ("audit", "archive"), "sink_create"),
)}
