"""The end of promise 5: after everything is deleted, nothing is left on a host."""

import contextlib
import re

from model.change import Finding
from model.observation import path_of
from model.refs import Ref
from promises.final_restores import stop
from world import cgroups, drivers
from world.api import Unavailable
from world.host import SPARE_INTERFACES, UPLINK
from world.system import namespace_of, processes, read_process, within

NOT_DELETED = re.compile(r"documents/.*|projects/default|profiles/default|cluster/members/.*|cluster/groups/default|certificates/.*|auth/identities/tls/.*")
DATA_DIRECTORIES = ("storage-pools", "disks", "containers", "snapshots", "networks", "backups", "images")
OWN_PROCESSES = re.compile(r"bash|.*/(trouped\w*|troupe-fence|troupe-lxc)|")  # troupe-lxc forks some processes in advance
SETTLE_SECONDS = 15


def at_the_end(session):
    if not all(session.state.sees(host) for host in session.world.hosts):
        return  # what a lost member has cannot be deleted
    for site in session.setting.sites:
        if refusals := delete_everything(site, session):
            yield Finding(5, "undeletable", refusals[0][:300])
            return
    for host in session.world.hosts.values():
        if not within(SETTLE_SECONDS, lambda: not unexplained_leftovers(host, session.memory)):
            yield Finding(5, "leftovers", f"the host {host.name} still has: {', '.join(unexplained_leftovers(host, session.memory)):.300}")


def listed(site, api):
    refs = [Ref(site, path_of(entry["url"]), entry["project"]) for entry in api.get("/1.0/ids?all-projects=true")]
    refs += [Ref(site, f"trash/{entry['id']}", entry["project"]) for entry in api.get("/1.0/trash?recursion=1&all-projects=true")]
    return [ref for ref in refs if "/snapshots/" not in ref.path]


def delete_everything(site, session):
    """Resources depend on each other, so it goes round until nothing changes. Returns the refusals of the last round."""
    api, previous, refusals = session.observer.api(site), None, []
    while (remaining := listed(site, api)) != previous:
        previous, refusals = remaining, []
        session.await_operations()  # of a schedule
        for ref in remaining:
            release(ref, api)
            if NOT_DELETED.fullmatch(ref.path):
                continue
            try:
                api.change("DELETE", ref.url(**{"all-projects": "true"} if ref.path.startswith("trash") else {}))
            except Unavailable as refusal:
                refusals.append(str(refusal))
    return refusals


def release(ref, api):
    """Ends what keeps a resource from being deleted."""
    with contextlib.suppress(Unavailable):
        if ref.path.startswith("instances"):
            stop(ref, api)
        if re.fullmatch(r"instances/[^/]+|.*/volumes/custom/[^/]+", ref.path):
            api.change("PATCH", ref.url(), {"config": {"security.protection.delete": "false"}})
        if ref.path.startswith("documents/"):
            api.change("POST", ref.url("/release"), {})
        if ref.path == "profiles/default":
            api.change("PUT", ref.url(), {"config": {}, "devices": {}})
        if ref.path.startswith("cluster/members/"):
            api.change("PATCH", ref.url(), {"groups": ["default"]})


def unexplained_leftovers(host, memory):
    """Recovery deletes nothing, also not the networks and images that it does not bring back."""
    forgotten = re.compile("|".join([rf"\b{re.escape(name)}\b" for name in memory.forgotten] + ["process .*dnsmasq"]))
    return [each for each in leftovers_on(host) if not (memory.forgotten and forgotten.search(each))]


def leftovers_on(host):
    state = host.state
    interfaces = {line.split()[0].partition("@")[0] for line in host.run("ip", "-brief", "link").splitlines()}
    found = [f"interface {name}" for name in sorted(interfaces - {"lo", UPLINK, *SPARE_INTERFACES}) if not name.endswith(("tnl0", "sit0", "tunl0"))]
    found += [f"file {path.relative_to(state)}" for name in DATA_DIRECTORIES for path in (state / name).rglob("*") if path.is_file()]
    found += [f"mount {line.split()[1]}" for line in read_process(host.pid, "mounts").splitlines() if re.search("/storage-pools/|/devices/", line)]
    found += [f"firewall table {line.split()[-1]}" for line in host.run("nft", "list", "tables").splitlines()]
    names = (read_process(pid, "cmdline").partition("\0")[0] for pid in processes() if namespace_of(pid, "pid") == namespace_of(host.pid, "pid"))
    found += [f"process {name}" for name in names if not OWN_PROCESSES.fullmatch(name)]
    found += drivers.left_in_kernel(host.world.name, host.name)
    found += [f"OSD pool {name}" for name in (host.world.ceph.command("osd", "pool", "ls") if host.world.ceph else [])]
    return found + sorted({f"cgroup {path.name}" for path in cgroups.below(host.world.name, host.name) if path.name.startswith("lxc.payload")})
