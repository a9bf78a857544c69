"""How the fields of a template get their values. A chooser is a list of values, or a function of the command's draft.

Each kind of model/kinds.py has three: KIND is one that probably exists, new_KIND one that does not, and any_KIND any of its names."""

import functools

from generation.key_tables import keys_of
from model.kinds import KINDS

CHOOSERS = {}
COLLISIONS = 0.1  # how often a new name is one that exists


class Missing(Exception):
    """The command needs a resource that this action creates. None: no action helps."""

    def __init__(self, action_name):
        self.action_name = action_name


def chooser(function):
    CHOOSERS[function.__name__] = function
    return function


def values(**lists):
    """Declares choosers that take one of these values."""
    for name, listed in lists.items():
        assert name not in CHOOSERS, name
        CHOOSERS[name] = functools.partial(lambda listed, draft: draft.random.choice(listed), listed)


def existing(kind, draft, is_wanted=lambda ref: True, created_by=None):
    """Also decides the fields that name the resource's parents. Prefers what the last commands have named, so that actions meet."""
    found = [(ref, fields) for ref in draft.sketch.statuses if (fields := kind.fields_of(ref.path))
             and ref == draft.at(ref.path) and is_wanted(ref) and all(draft.fields.get(name, fields[name]) == fields[name] for name in kind.fields[:-1])]
    if not found:
        raise Missing(created_by or kind.created_by)
    weights = [4 if any(recent.covers(ref) for recent in draft.recent) else 1 for ref, _ in found]
    fields = draft.random.choices(found, weights)[0][1]
    draft.fields |= {name: fields[name] for name in kind.fields[:-1]}
    return fields[kind.fields[-1]]


def new(kind, draft):
    parents = {name: draft[name] for name in kind.fields[:-1]}
    free = [name for name in kind.names if draft.at(kind.path.format(**parents, **{kind.fields[-1]: name})) not in draft.sketch.statuses]
    if draft.random.random() < COLLISIONS:
        return draft.random.choice(kind.names)
    if not free:
        raise Missing(None)
    return draft.random.choice(free)


def extreme_setting(kind_name, draft):
    key, its_values = draft.random.choice(list(keys_of(kind_name).items()))
    return f"{key}={draft.random.choice(its_values)}"


def key_that_is_set(kind, draft):
    """Sometimes it is any key."""
    resource = draft.at(kind.path.format(**{name: draft[name] for name in reversed(kind.fields)}))
    keys = [ref.name for ref in draft.sketch.statuses if resource.child("config", "*").covers(ref)]
    if draft.random.random() < COLLISIONS:
        return draft.random.choice(list(keys_of(kind.name)))
    if not keys:
        raise Missing(f"{kind.name}_set")
    return draft.random.choice(keys)


for each in KINDS.values():
    CHOOSERS[each.name] = functools.partial(existing, each)
    CHOOSERS[f"new_{each.name}"] = functools.partial(new, each)
    CHOOSERS[f"{each.name}_key"] = functools.partial(key_that_is_set, each)
    values(**{f"any_{each.name}": each.names})
for name in (*KINDS, "disk", "nic", "server"):
    CHOOSERS[f"{name}_setting"] = functools.partial(extreme_setting, name)


def with_status(status, created_by, draft):
    return existing(KINDS["instance"], draft, lambda ref: draft.sketch.statuses[ref] == status, created_by)


CHOOSERS["running"] = functools.partial(with_status, "Running", "start")
CHOOSERS["stopped"] = functools.partial(with_status, "Stopped", "stop")
CHOOSERS["frozen"] = functools.partial(with_status, "Frozen", "pause")


@chooser
def application(draft):
    return existing(KINDS["instance"], draft, lambda ref: ref in draft.sketch.applications, "launch_application")


@chooser
def host(draft):
    return draft.random.choice(draft.setting.hosts)


@chooser
def busy_member(draft):
    """One whose loss matters, and which the cluster can spare."""
    if draft.sketch.hosts_off:
        raise Missing(None)
    return existing(KINDS["member"], draft, lambda ref: ref.name in draft.sketch.busy_members, "launch_on_member")


@chooser
def member_that_is_off(draft):
    """Sometimes it is any member."""
    if draft.random.random() < COLLISIONS:
        return draft.random.choice(KINDS["member"].names)
    if not draft.sketch.hosts_off:
        raise Missing("switch_off")
    return draft.random.choice(sorted(draft.sketch.hosts_off))


@chooser
def remote(draft):
    return "b" if draft.site == "a" else "a"


@chooser
def own_project(draft):
    return draft.project


@chooser
def text(draft):
    """It differs from all earlier ones."""
    return f"text-{draft.number}"


values(target_project=["default", "shop", "acme"], target_pool=["main", "spare"])
