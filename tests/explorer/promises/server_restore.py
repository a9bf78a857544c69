"""The end of promise 2 for a whole server: an empty host recovers from a repository, and then has the latest backup of each instance and volume."""

import re

from model.change import Finding
from model.observation import path_of
from model.refs import Ref
from promises.final_restores import is_promised, job_of
from promises.outside_causes import excuses_restore
from world.drivers import OUTSIDE_THE_HOST
from world.settings import FIRST_PASSWORD

WRONG_PASSWORD = re.compile(r"wrong password|password is wrong", re.IGNORECASE)
NO_CONFIGURATION = "no backup of a server's configuration"


def at_the_end(session):
    backups = latest_backups(session)
    if not backups or session.setting.is_cluster or {*session.script.drivers} & {*OUTSIDE_THE_HOST}:
        return  # the pools that it would create are still in use
    job, former_host = session.state.resources[job_of(backups[-1])], backups[-1].body["host"]
    with session.world.empty_host() as host:
        outcome = recover(host, job, former_host, session)
        entries = {entry["id"]: entry for entry in host.api.get("/1.0/ids?all-projects=true")}
        for backup in [each for each in backups if (job_of(each), each.body["host"]) == (job.ref, former_host)]:
            if entry := entries.get(backup.body["resource_id"]):
                session.count("recovered on an empty host")
                content = session.observer.content_of(Ref(host.name, path_of(entry["url"]), entry["project"]))
                if mismatch := session.memory.instants[backup.key].mismatch(content):
                    yield Finding(2, "recovery-differs", f"{backup.ref} on an empty host {mismatch}")
            elif is_excused(backup, outcome, session):
                session.count("recoveries refused")
            else:
                yield Finding(2, "recovery-omits", f"{backup.ref} is not recovered on an empty host: {outcome.errors.strip() or outcome.output.strip():.300}")


def latest_backups(session):
    """Those of the instances and volumes that still exist, and whose data the explorer knows. The oldest is first."""
    state = session.state
    by_age = sorted(state.of_type("backup"), key=lambda backup: backup.body["created_at"])
    latest = {(job_of(backup), backup.body["resource_id"]): backup for backup in by_age}
    existing = [backup for backup in by_age if backup in latest.values() and (backup.ref.site, backup.body["resource_id"]) in state.by_key()]
    return [backup for backup in existing if session.memory.instants.get(backup.key) and is_promised(backup, session)]


def recover(host, job, former_host, session):
    """A change of the password can have been interrupted, so it tries all that the script has set."""
    changes = [line.stdin for step in session.script.steps for line in step if "change-password" in line.words]
    words = ["troupe", "backup", "recover", f"repository={job.config['repository']}", "password=-", f"--host={former_host}"]
    for password in [*reversed(changes), FIRST_PASSWORD]:
        outcome = session.world.client(host.name, words, password)
        if not WRONG_PASSWORD.search(outcome.errors):
            break
    return outcome


def is_excused(backup, outcome, session):
    """The command must give a cause that the explorer can confirm."""
    if NO_CONFIGURATION in outcome.errors:
        return any("configuration=false" in line.words for step in session.script.steps for line in step)
    if backup.body["resource_id"] in session.memory.trashed_ids and f"/{backup.body['name']}: it was deleted" in outcome.output:
        return True  # the last run has not seen it
    refusal = re.search(rf"Cannot restore the [^:]*/{re.escape(backup.body['name'])}: ([^;]*)", outcome.errors)
    source = session.memory.instants[backup.key].source
    return bool(refusal) and excuses_restore(refusal[1], backup, source, (backup.ref.site, source.ref.project), session)
