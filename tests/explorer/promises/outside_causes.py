"""The causes for which a good copy can be refused. The product's message only names a cause; the explorer's own state must confirm it."""

import re

from model.change import has_word
from model.refs import owner_of

LACKS_SPACE = re.compile(r"No space left|free space|too full|quota exceeded", re.IGNORECASE)
IS_MISSING = re.compile(r"not found|does not exist|no longer exist|has no volume", re.IGNORECASE)
IS_EVACUATED = re.compile(r'(\w+)\\?" is evacuated')  # also in JSON
IS_ELSEWHERE = re.compile(r'Storage volume "([^"]+)" is on cluster member "(\w+)"')
IS_TAKEN = re.compile(r"already (in use|used)", re.IGNORECASE)


def excuses_restore(refusal, copy, source, place, session):
    """`source` is the holder as it was when it was copied. `place` is the site and the project of the restore."""
    if lacks_space(refusal, session.memory) or is_on_lost_member(copy, session.state):
        return True
    if "is not in the trash" in refusal:  # it can give way to a full pool after the last command
        return any(pool == copy.pool for _, pool in session.memory.crowded_pools)
    if IS_EVACUATED.search(refusal):
        return names_evacuated_member(refusal, session.state)
    if IS_MISSING.search(refusal):
        return any(is_missing(name, *place, session.state) for name in session.memory.names if has_word(refusal, name))
    if copy.type != "archive":
        return False
    if found := IS_ELSEWHERE.search(refusal):  # an import cannot leave out a disk
        return any((each.ref.name, each.host) == found.groups() and each.host != place[0] for each in session.state.of_type("storage_volume"))
    if "same driver" in refusal:
        return (source.ref.site, source.pool) in session.memory.new_pools
    return bool(IS_TAKEN.search(refusal)) and any(device.get("path") != "/" for device in source.body.get("devices", {}).values())


def lacks_space(refusal, memory):
    return memory.has_filled and bool(LACKS_SPACE.search(refusal))


def names_evacuated_member(refusal, state):
    """After a failure, a member stays in the middle of its evacuation or restore."""
    named = [each for each in state.of_type("cluster_member") if each.ref.name in IS_EVACUATED.findall(refusal)]
    return any(each.body["status"] in ("Evacuating", "Evacuated", "Restoring") for each in named)


def is_missing(name, site, project, state):
    config = state.project_config(site, project)
    return not any(ref.name == name and ref.site == site and ref.project == owner_of(ref.path, project, config) for ref in state.resources)


def is_on_lost_member(copy, state):
    """A snapshot waits for the failover of its parent. An entry of the trash has none, so on the shared pool any member must restore it."""
    if copy.type == "trash_entry":
        return not state.sees(copy.host) and copy.pool != "main"
    return copy.type.endswith("snapshot") and not state.sees(state.resources[copy.ref.parent].host)
