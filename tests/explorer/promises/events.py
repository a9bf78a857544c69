"""Promise 6: replaying the events gives the lists, or a gap is announced."""

from model.change import Finding
from model.effects import LosesDatabase
from model.observation import path_of

WITHOUT_IDS = ("server", "archive", "host_directory", "backup")
STATUS_AFTER = {"started": "Running", "restarted": "Running", "resumed": "Running", "paused": "Frozen", "stopped": "Stopped", "shutdown": "Stopped",
                "crashed": "Stopped"}


def after_step(change):
    if change.has_effect(LosesDatabase):
        return
    if any(action_of(event).endswith("events-missed") for events in change.after.events.values() for event in events):
        return
    for difference in change.differences:
        resource = difference.resource
        if resource.type not in WITHOUT_IDS and (problem := problem_of(difference, change.after.events.get(resource.key, []), change)):
            yield Finding(6, f"event-{difference.what}", f"{resource.type} {difference}, {problem}")


def action_of(event):
    return event["metadata"]["action"]


def problem_of(difference, events, change):
    """The events were read after the lists, so they can be ahead of them."""
    old, new = difference.resource, change.new.get(difference.resource.key)
    if difference.what == "deleted":
        return None if any(action_of(event).endswith(("deleted", "removed", "restored")) for event in events) else "without an event"
    if difference.what == "status":
        return status_problem(new, events, change)
    if difference.what == "renamed" and not is_own_name_changed(old, new):
        return None
    current = [event for event in events if event.get("resource_version", 0) <= new.version or new.type == "trash_entry"]
    if not current or (difference.what == "updated" and new.version != old.version and not any(is_later(event, old) for event in events)):
        return "without an event"
    if action_of(current[-1]) == f"{new.type.replace('_', '-')}-deleted" and new.type != "trash_entry":
        return "but its last event is its deletion"
    if difference.what == "renamed" and path_of(current[-1]["metadata"]["source"]) != new.ref.path:
        return "but its last event has another name"
    return None


def is_later(event, old):
    return event.get("resource_version", 0) > old.version


def is_own_name_changed(old, new):
    """The event of a parent's rename stands for its parts."""
    return old.ref.name != new.ref.name or new.type in ("instance", "storage_volume")


def status_problem(instance, events, change):
    statuses = [STATUS_AFTER.get(action_of(event).removeprefix("instance-")) for event in events]
    last = next(filter(None, reversed(statuses)), "Stopped")
    is_steady = not instance.is_fragile and change.after.sees(instance.host) and instance.status in STATUS_AFTER.values()
    return f"but by its events it is {last}" if is_steady and last != instance.status else None
