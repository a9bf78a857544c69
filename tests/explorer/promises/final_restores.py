"""The end of promise 2: restores the copies that are left, and lets a guest read each. Then a guest reads each instance and volume.

The product is not asked whether a copy is good. A restore may be refused only for a cause that is outside the copy."""

import contextlib

from model.change import Finding
from model.refs import Ref, is_true
from promises.copies_restore import check_opened_store
from promises.outside_causes import excuses_restore, lacks_space, names_evacuated_member
from world import vms
from world.api import Unavailable
from world.settings import BYSTANDER, container_image, import_container_image
from world.system import within

NAME = "restored"
MOUNT_POINT = "/mnt/restored"
MOST_BACKUPS = 3  # each takes seconds
MOST_COPIES = 16


def at_the_end(session):
    state = session.state
    make_room(session)
    for site in session.setting.sites:
        if Ref(site, f"images/aliases/{container_image(session.world)}", "default") not in state.resources:
            import_container_image(session.world, site)
    copies = [each for each in state.resources.values() if session.memory.instants.get(each.key) and each.expiry > state.time + 300]
    backups = [copy for copy in copies if copy.type == "backup" and is_promised(copy, session)]
    others = [copy for copy in copies if copy.type not in ("backup", "trash_entry") and copy.ref.project != BYSTANDER]
    for copy in others[-MOST_COPIES:] + backups[-MOST_BACKUPS:] + [copy for copy in copies if copy.type == "trash_entry"]:
        yield from check_copy(copy, session)
    for holder in state.of_type("instance", "storage_volume"):
        if holder.ref.project != BYSTANDER and holder.status != "Running" and state.contents[holder.key].log.ends and state.sees(holder.host):
            yield from check_holder(holder, session)


def make_room(session):
    """Takes away what the operator has put in the way: limits, suspensions and the files that fill a pool."""
    for resource in session.state.of_type("project", "instance", "storage_volume"):
        api = session.observer.api(resource.ref.site)
        with contextlib.suppress(Unavailable):
            if resource.type == "project":
                config = {key: value for key, value in resource.config.items() if key.startswith("features.") or resource.ref.name == BYSTANDER}
                api.change("PUT", resource.ref.url(), {"config": config})
            else:
                api.change("DELETE", resource.ref.url("/files", path="/store/n-bulk"))


def job_of(backup):
    return Ref(backup.ref.site, backup.ref.path.partition("/backups/")[0])


def is_promised(backup, session):
    """After the world has damaged a repository, its backups count only if the product has seen that and still calls them OK.

    A resource that has a replica is OK for that alone."""
    job = job_of(backup)
    if job not in session.memory.damaged_jobs:
        return True
    if not session.memory.damaged_jobs[job]:
        return False
    statuses = session.observer.api(job.site).get("/1.0/backup-status?volumes=true&all-projects=true")
    only_in_this_job = [each for each in statuses if each["jobs"] == [job.name] and not each.get("replicas")]
    return any(each["id"] == backup.body["resource_id"] and each["state"] == "ok" for each in only_in_this_job)


def without(devices):
    """The options that leave only the root disk."""
    return [f"--device={name},type=none" for name, device in (devices or {}).items() if device.get("path") != "/"]


def restore_command(copy, source, project):
    """It leaves out all settings that can have become invalid, where the command can."""
    is_instance = source.type == "instance"
    match copy.type:
        case "instance_snapshot":
            return ["copy", f"{copy.ref.parent.name}/{copy.ref.name}", NAME, "--no-profiles", f"--storage={source.pool}", *without(copy.body["devices"])]
        case "storage_volume_snapshot":
            pool = copy.ref.path.split("/")[1]
            return ["storage", "volume", "copy", f"{pool}/{copy.ref.parent.name}/{copy.ref.name}", f"{pool}/{NAME}"]
        case "archive" if is_instance:
            return ["import", copy.body["file"], NAME, f"--storage={source.pool}"]
        case "archive":
            return ["storage", "volume", "import", source.pool, copy.body["file"], NAME]
        case "image":
            return ["create", copy.ref.name, NAME, "--no-profiles", f"--storage={source.pool}"]
        case "trash_entry":
            return ["trash", "restore", copy.id, NAME, "--all-projects", f"--target-project={project}", *without(source.body.get("devices"))]
    job, name = copy.ref.path.split("/")[1], copy.body["name"] if is_instance else f"{source.pool}/{copy.body['name']}"
    return ["backup", "restore", job, name, NAME, f"--id={copy.body['id']}", *["--expanded"] * is_instance, *without(source.body.get("expanded_devices"))]


def check_copy(copy, session):
    instant = session.memory.instants[copy.key]
    site, project = copy.ref.site or instant.source.ref.site, copy.ref.project or instant.source.ref.project
    if site not in session.setting.sites or session.state.project_config(site, project) is None:
        site, project = instant.source.ref.site, "default"
    words = [*restore_command(copy, instant.source, project), f"--project={project}"]
    outcome = session.world.client(site, ["troupe", *words])
    session.count("copies restored" if outcome.status == 0 else "restores refused")
    if outcome.status != 0 and not excuses_restore(outcome.errors, copy, instant.source, (site, project), session):
        yield Finding(2, "restore-refused", f"{copy.type} {copy.ref} is not restored: {outcome.errors.strip():.300}")
    for restored in restored_resources(session, site):
        if outcome.status == 0 and (restored.path.startswith("instances") == (instant.source.type == "instance")) and restored.name == NAME:
            content = session.observer.content_of(restored)
            if mismatch := instant.mismatch(content):
                yield Finding(2, "restore-differs", f"{copy.type} {copy.ref} {mismatch}")
            for finding in read_by_guest(restored, session) if content.log.ends else ():
                yield Finding(2, finding.check, f"after the restore of {copy.type} {copy.ref}, {finding.text}")
    for restored in restored_resources(session, site):
        delete(restored, session)


def restored_resources(session, site):
    """The instance comes first, so that the volumes of its image can be deleted after it."""
    entries = session.observer.api(site).get("/1.0/ids?all-projects=true")
    return [Ref(site, entry["url"].partition("?")[0].removeprefix("/1.0/"), entry["project"]) for entry in entries
            if entry["type"] in ("instance", "storage_volume") and entry["name"].startswith(NAME)]


def check_holder(holder, session):
    if holder.key in session.state.unreadable:
        yield Finding(1, "unreadable", f"the files of {holder.ref} cannot be read")
    elif holder.status != "Frozen" and not is_in_use(holder, session.state):
        for finding in read_by_guest(holder.ref, session):
            yield Finding(2, finding.check, f"with {holder.ref}, {finding.text}")


def is_in_use(volume, state):
    """Its guest has read it when it started."""
    users = [each for each in state.of_type("instance") if each.status != "Stopped"]
    return any(state.source_of(each, disk) == volume.ref for each in users for disk in each.writable_disks().values())


def read_by_guest(ref, session):
    """Starts the instance without its settings, or attaches the volume to a new instance."""
    api, witness = session.observer.api(ref.site), session.world.witness
    is_instance = ref.path.startswith("instances")
    reader = ref if is_instance else Ref(ref.site, "instances/reader", ref.project)
    known = set(witness.segments)

    def opened():
        segments = [segment for name, segment in list(witness.segments.items()) if name not in known and segment.guest.instance == reader.name]
        return next((segment for segment in segments if segment.mount_point == ("/" if is_instance else MOUNT_POINT)), None)

    def is_locked():
        return any(each.guest.instance == reader.name and not each.guest.has_ended for each in witness.collisions)

    try:
        if is_instance:
            strip_settings(ref, api)
        else:
            create_reader(ref, container_image(session.world), api)
        api.change("PUT", reader.url("/state"), {"action": "start"})
    except Unavailable as refusal:
        session.count("reads refused")
        is_late_autostart = session.memory.has_booted and "already running" in str(refusal)
        if not is_late_autostart and not lacks_space(str(refusal), session.memory) and not names_evacuated_member(str(refusal), session.state):
            yield Finding(2, "start-refused", f"no guest starts with {ref}: {refusal!s:.300}")
    else:
        within(3 * session.world.boot_seconds, lambda: opened() or is_locked())
        session.count("read by a guest" if opened() else "not opened")
        if segment := opened():
            yield from check_opened_store(segment, witness, session.memory)
        elif not is_locked() and not session.memory.has_filled and not is_unmapped(ref, api):
            yield Finding(2, "not-opened", f"the guest cannot open its files in {ref}")
    stop(reader, api)
    if not is_instance:
        delete(reader, session)


def is_unmapped(ref, api):
    """A guest may not write to such a volume."""
    return is_true(api.get(ref.url())["config"].get("security.unmapped"))


def strip_settings(ref, api):
    instance = api.get(ref.url())
    config = {key: value for key, value in instance["expanded_config"].items() if key.startswith(("volatile.", "image.", "security.idmap", "security.priv"))}
    root = {name: {"type": "disk", "path": "/", "pool": disk["pool"]} for name, disk in instance["expanded_devices"].items() if disk.get("path") == "/"}
    volumes = {}
    if config.get("image.type") == "oci":
        volumes = {"data": {"type": "disk", "path": "/data", "source": "tmpfs:"}}
        config.pop("security.privileged", None)
    config |= vms.PROFILE_CONFIG if instance["type"] == "virtual-machine" else {}
    api.change("PUT", ref.url(), {"config": config, "devices": root | volumes, "profiles": [], "architecture": instance["architecture"]})


def create_reader(ref, image, api):
    volume = api.get(ref.url())
    devices = {"root": {"type": "disk", "path": "/", "pool": volume["pool"]},
               "volume": {"type": "disk", "path": MOUNT_POINT, "pool": volume["pool"], "source": ref.name}}
    target = {} if volume["location"] in ("", "none") else {"target": volume["location"]}
    body = {"name": "reader", "source": {"type": "image", "alias": image}, "profiles": [], "devices": devices}
    api.change("POST", Ref(ref.site, "instances", ref.project).url(**target), body)


def stop(ref, api):
    with contextlib.suppress(Unavailable):
        api.change("PUT", ref.url("/state"), {"action": "stop", "force": True})


def delete(ref, session):
    api = session.observer.api(ref.site)
    with contextlib.suppress(Unavailable):
        api.change("PATCH", ref.url(), {"config": {"security.protection.delete": ""}})
    with contextlib.suppress(Unavailable):
        api.change("DELETE", ref.url())
