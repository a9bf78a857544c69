"""The loss of a database or a quorum, and the return to an older database. Each action includes the steps that the manual prescribes afterwards."""

import contextlib
import shutil
import signal
import time

from generation.choosers import Missing, chooser
from model.change import fields_of
from model.command import action
from model.effects import EndsDaemon, LosesDatabase, Manages, StaysOff
from model.refs import Ref
from model.state import HOLDERS
from world import settings
from world.api import Unavailable
from world.daemons import await_cluster, start
from world.system import within

LABEL_SECONDS = 3  # the labels of volumes are written in the background
LEADER_SECONDS = 60
AGE_OF_COPY = 8  # in steps; a later copy of the database would hardly differ


class RecoversInstances(LosesDatabase):
    """Each instance still gets the same settings from its profiles. Snapshots get new IDs, and an entry of the trash becomes `trash-ID`."""

    promise = 2
    is_required = True

    def gives_up(self, resource, change):
        return bool(successor_of(resource, change))

    def remember_possibly(self, change):
        change.memory.forgotten |= {each.ref.name for each in change.resources_that_are("deleted", "network", "image")}
        for old in change.before.of_type("instance_snapshot", "storage_volume_snapshot"):
            if new := successor_of(old, change):
                change.memory.instants[new.key] = change.memory.instants.get(old.key)

    def unmet(self, change):
        for entry in change.before.of_type("trash_entry"):
            holder, instant = successor_of(entry, change), change.memory.instants.get(entry.key)
            if holder and instant and (mismatch := instant.mismatch(change.after.contents[holder.key])):
                yield f"{holder.ref} from the trash {mismatch}"
        for instance in change.after.of_type("instance"):
            if instance.ref.name.startswith("trash-") and instance.key not in change.old and shares_own_volume(instance, change.after):
                yield f"{instance.ref} from the trash can write to the volume of another instance"
        for old in change.before.of_type("instance"):
            new = change.new.get(old.key)
            if new and expanded_fields(new) != expanded_fields(old):
                yield f"{old.ref} has other expanded settings after the recovery"


def successor_of(copy, change):
    if copy.type == "trash_entry":
        return next((holder for holder in change.after.of_type(*HOLDERS) if holder.ref.name == f"trash-{copy.id}"), None)
    return change.after.resources.get(copy.ref) if copy.type.endswith("snapshot") else None


def shares_own_volume(entry, state):
    """A profile gives its volume to all of its users on purpose."""
    def volumes_of(instance):
        return {state.source_of(instance, disk) for name, disk in instance.writable_disks().items() if disk.get("pool") and name in instance.body["devices"]}

    return any(volumes_of(entry) & volumes_of(other) for other in state.of_type("instance") if not other.ref.name.startswith("trash-"))


def expanded_fields(instance):
    return fields_of({name: instance.body[f"expanded_{name}"] for name in ("config", "devices")})


def lose_database(world, command):
    host = world.hosts[command["host"]]
    time.sleep(LABEL_SECONDS)
    host.end_daemon(signal.SIGKILL)
    shutil.rmtree(host.state / "database")
    start(world, [host])
    outcome = world.client(host.name, ["troupe", "recover", "--auto"])
    settings.furnish_again(world, host.name)
    return outcome


@action("disasters", "lose-database {host}", name="lose_database", program="world", perform=lose_database, weight=2, runs_alone=True)
def recover_database(command):
    return [RecoversInstances(Ref(command["host"], "*", "*"))]


class RestoresDatabase(LosesDatabase):
    """All settings may go back. The data stays, and so do the snapshots, some of them under their former names."""

    def allows(self, difference, change):
        return True

    def gives_up(self, resource, change):
        is_alike = resource.type.endswith("snapshot") and any(
            each.body["created_at"] == resource.body["created_at"] for each in change.after.of_type(resource.type))
        return is_alike or bool(successor_of(resource, change))


def copy_database(world, command):
    host = world.hosts[command["host"]]
    (host.disk / "pools-of-copy").write_text("\n".join(pool_names(host)))
    host.end_daemon(signal.SIGKILL)
    shutil.copytree(host.state / "database", host.disk / "database-copy", dirs_exist_ok=True)
    start(world, [host])


def pool_names(host):
    return {pool["name"] for pool in host.api.get("/1.0/storage-pools?recursion=1")}


def holder_urls(host):
    return {entry["id"]: entry["url"] for entry in host.api.get("/1.0/ids?all-projects=true") if entry["type"] in HOLDERS}


def restore_database(world, command):
    """What was deleted after the copy is listed again, so the operator deletes it, and tells the daemon to skip such pools."""
    host = world.hosts[command["host"]]
    copy = host.disk / "database-copy"
    if not copy.exists():
        return "there is no copy"
    time.sleep(LABEL_SECONDS)
    present = holder_urls(host)
    deleted_pools = set((host.disk / "pools-of-copy").read_text().splitlines()) - pool_names(host)
    host.end_daemon(signal.SIGKILL)
    shutil.rmtree(host.state / "database")
    shutil.copytree(copy, host.state / "database")
    for pool in deleted_pools:
        (host.state / f"database/skip-{pool}").touch()
    start(world, [host])
    for url in [url for resource_id, url in holder_urls(host).items() if resource_id not in present]:
        with contextlib.suppress(Unavailable):  # it may be protected
            host.api.change("DELETE", url)
    return world.client(host.name, ["troupe", "recover", "--auto"])


@chooser
def host_with_old_copy(draft):
    copied_at = [number for number, step in enumerate(draft.steps) if step[0].words[0] == "copy-database"]
    if not copied_at:
        raise Missing("copy_database")
    if draft.number - copied_at[-1] < AGE_OF_COPY:
        raise Missing(None)
    return draft.site


@action("disasters", "copy-database {host}", name="copy_database", program="world", perform=copy_database, weight=0.1, runs_alone=True)
def save_database(command):
    return [EndsDaemon(Ref(command["host"], ""))]


@action("disasters", "restore-database {host:host_with_old_copy}", name="restore_database", program="world", perform=restore_database, weight=3,
        runs_alone=True, ends_run=True)
def return_to_database(command):
    return [RestoresDatabase(Ref(command["host"], "*", "*")), EndsDaemon(Ref(command["host"], ""))]


@action("disasters", "recover --auto", has_plan=True)
def recover_needlessly(command):
    """Nothing is missing, so it must not take the trash or the files of an operation for a lost instance."""
    return []


class RegainsQuorum(Manages):
    is_required = True

    def unmet(self, change):
        return [f"the survivor does not recover: {each.outcome.errors.strip():.200}" for each in change.executions if not each.has_succeeded]


def lose_quorum(world, command):
    survivor, *others = world.hosts.values()
    if len(survivor.api.get("/1.0/cluster/members")) < len(world.hosts):
        return "a member was removed"
    if all(host.is_lost for host in others):
        return "the others are lost already"
    for host in others:
        if host.is_on:
            host.power_off()
        host.is_lost = True
    outcomes = []

    def recovers():
        outcomes.append(world.client(survivor.name, ["troupe", "cluster", "recover", "--yes"]))
        return outcomes[-1].status == 0

    within(LEADER_SECONDS, recovers)  # it is refused until the survivor misses the others
    await_cluster(world)
    return outcomes[-1]


@action("member-loss", "lose-quorum", name="lose_quorum", program="world", perform=lose_quorum, weight=0.5, runs_alone=True)
def recover_quorum(command):
    return [*(StaysOff(Ref(host, "")) for host in "bc"), RegainsQuorum(Ref("a", "*", "*"))]
