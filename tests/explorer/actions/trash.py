"""The trash, and the history's undo."""

import dataclasses
import re

from actions.standard import setting_actions
from generation.choosers import Missing, chooser, values
from model.command import action
from model.data_effects import KeepsInTrash, Restores
from model.effects import Deletes, Effect, MayDelete
from model.refs import Ref


@dataclasses.dataclass(frozen=True)
class RestoresEntry(Effect):
    """The instance or volume of the entry at `ref` comes back under this name."""

    name: str
    promise = 2

    def imagine(self, sketch):
        sketch.remove(self.ref)

    def _restores(self, change):
        entries = [entry for entry in change.before.below(self.ref) if entry.key not in change.new]
        paths = [f"instances/{self.name}" if entry.body["type"] == "instance" else f"storage-pools/{entry.pool}/volumes/custom/{self.name}" for entry in entries]
        return [Restores(Ref(self.ref.site, path, self.ref.project), self.ref, with_snapshots=entry.body["reason"] != "overwritten")
                for entry, path in zip(entries, paths)][:1]

    def unmet(self, change):
        for effect in self._restores(change):
            yield from effect.unmet(change)
            if effect.ref in change.before.resources and change.before.resources[effect.ref].is_replica:
                yield f"{effect.ref} is a replica, so its job will overwrite what was restored"

    def allows(self, difference, change):
        return any(effect.allows(difference, change) for effect in self._restores(change))


@action("trash", "delete {instance:stopped} --trash", has_plan=True, weight=2)
def delete_to_trash(command):
    return [Deletes(command.ref("instance")), KeepsInTrash(command.ref("instance"))]


@action("trash", "trash restore {entry} {target:new_instance}", name="trash_restore_as", has_plan=True)
@action("trash", "trash restore {entry}", has_plan=True, weight=2)
def trash_restore(command):
    return [RestoresEntry(command.ref("entry"), command.fields.get("target") or command["entry"])]


@action("trash", "trash empty {entry} --yes", weight=0.4)
def trash_empty(command):
    return [MayDelete(command.ref("entry"))]


class Reverts(Effect):
    """The resources that the plan names may change. Their data must stay, or go to the trash."""

    is_unbounded = True

    def allows(self, difference, change):
        resource = difference.resource
        return any(each.mentions(resource.ref.name, resource.ref.parent.name) for each in change.executions) or difference.what == "updated"


@action("history documents", "document revert {document} --yes", "--force", name="document_revert", has_plan=True)
@action("history", "revert {event} --yes", "--force", has_plan=True, weight=4)
def revert(command):
    return [Reverts(command.at("*"))]


@chooser
def earlier_text(draft):
    texts = [text for step in draft.steps for line in step for text in re.findall(r"text-\d+", str(line))]
    if not texts:
        raise Missing("profile_edit")
    return draft.random.choice(texts)


@action("history", "erase-history", stdin="earlier_text")
def erase_history(command):
    return []


setting_actions("trash", "project", "project set {project:own_project}", "trash.mode=all", "trash.expiry=90M")
values(event=["$EVENT"])
