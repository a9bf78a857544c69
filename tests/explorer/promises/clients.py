"""Promise 7: the same words to `troupe` and to `lxc` leave the same state, files and exit status, but for the released differences.

In the setting two-clients, each command runs through `troupe` on the server a and through `lxc` on the server b."""

import dataclasses
import re

from model.change import Finding, fields_of
from world.settings import BYSTANDER

UNKNOWN_TO_LXC = re.compile(r"unknown (flag|command|shorthand)|Invalid number of arguments|^Usage:", re.MULTILINE)
NOTHING_TO_UNSET = re.compile(r" is not set in |KEY is empty")
COMPARED_TYPES = re.compile(r"instance.*|storage_.*|profile|project|network.*|image_alias|server")
OWN_VALUES = re.compile(r".*_at|source|target|core\.https_address|ipv[46]\.address|image\..*")  # each server chooses these itself

# What the manual's "Coming from LXD" lists, as patterns of commands.
RELEASED_DIFFERENCES = [
    r"file push [^-]\S* \S+/srv$",  # a directory as the target, without a slash
    r"publish .*--reuse",
    r"network attach-profile",
    r"(profile|project|network|storage volume) create .*<<<",  # lxc ignores its standard input
    r"image import",  # of an image that the server has
    r"image alias create",  # its action names the image by an alias
    r"storage volume rename \S+ \S*/",  # its action gives the snapshot's new name without the volume's
]


def is_comparable(line, command):
    """Each server has its own address and bystander, and chooses another name for an instance."""
    if "$BYSTANDER" in str(line) or re.search(r"\b10\.77\.0\.[12]\b", str(line)):
        return False
    if differs_by_state(command):
        return False
    is_unnamed = command.leaves_name_to_server and command.words[0] in ("launch", "create", "copy")
    text = " ".join(command.words) + " <<<" * bool(command.stdin)
    return not is_unnamed and not any(re.match(pattern, text) for pattern in RELEASED_DIFFERENCES)


def differs_by_state(command):
    """The released differences that need an existing alias, a volume in use, or a copy with other settings."""
    resources = command.view.resources
    if command.words[0] == "publish":
        return command.ref("alias") in resources
    if command.action.name == "volume_move":
        return is_attached(command.ref("volume"), command.view)
    if command.words[0] == "move" and command.has("--target-project"):
        return shares_mac_address(dataclasses.replace(command.ref("instance"), site="b"), command.view)
    if command.action.name != "refresh":
        return False
    source, target = resources.get(command.ref("instance")), resources.get(command.target("instance"))
    return bool(source and target) and own_fields(source) != own_fields(target)


def is_attached(volume, state):
    users = state.of_type("instance", "profile")
    return any(device.get("source") == volume.name for each in users for device in (each.body.get("devices") or {}).values())


def shares_mac_address(ref, state):
    """A refresh through lxc gives the copy its source's address, which two projects must not share."""
    addresses = {each.ref: each.config.get("volatile.eth0.hwaddr") for each in state.of_type("instance")}
    own = addresses.pop(ref, None)
    return bool(own) and own in addresses.values()


def own_fields(resource):
    return {field: value for field, value in fields_of(resource.body).items() if value and not OWN_VALUES.fullmatch(field[-1])}


def after_step(change):
    if [execution.command.program for execution in change.executions] != ["lxc", "troupe"]:
        return
    lxc, troupe = (execution.outcome for execution in change.executions)
    is_needless_unset = "unset" in change.executions[1].command.action.name and NOTHING_TO_UNSET.search(troupe.errors)  # a released difference
    if (lxc.status == 0) != (troupe.status == 0) and not is_needless_unset:
        said = (lxc if lxc.status else troupe).errors.strip()
        yield Finding(7, "exit-status", f"troupe ends with {troupe.status} and lxc with {lxc.status}: {said:.200}")
        return
    ours, theirs = (facts_of(change.after, site) for site in "ab")
    for fact in sorted(ours.keys() | theirs.keys()):
        if ours.get(fact) != theirs.get(fact):
            yield Finding(7, "state", f"{fact} is {ours.get(fact)!r:.100} after troupe, and {theirs.get(fact)!r:.100} after lxc")
            return


def facts_of(state, site):
    facts = {}
    for resource in state.resources.values():
        ref = resource.ref
        if ref.site != site or ref.project == BYSTANDER or not COMPARED_TYPES.fullmatch(resource.type):
            continue
        name = str(dataclasses.replace(ref, site=""))[1:]
        facts[name] = resource.status or "there"
        facts |= {f"{name} {'.'.join(field)}": value for field, value in own_fields(resource).items()}
        if content := state.contents.get(resource.key):
            facts |= {f"{name} {path}": text for path, text in content.files}
    return facts
