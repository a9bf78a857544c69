"""The verbs that most kinds of resource have in common, and single settings that belong to a feature."""

import json

from generation.choosers import CHOOSERS
from generation.key_tables import keys_of
from model.command import action
from model.effects import Changes, Creates, Deletes, Has, Renames, Sets
from model.kinds import KINDS

VERBS = "create create_from_file edit set unset rename delete"
SECRET_KEYS = ("password", "source.token")


def definition_in(command):
    """Without the keys whose values the server does not show."""
    fields = json.loads(command.stdin or "{}")
    for key in SECRET_KEYS:
        fields.get("config", {}).pop(key, None)
    return fields


def sets(ref, setting):
    key, _, value = setting.partition("=")
    return Sets(ref, ("config", key), value or None)


def definition(kind_name, extra_fields, draft):
    """A file that an operator has written. Sometimes the name of a field is misspelt, at any depth."""
    key, values = draft.random.choice(list(keys_of(kind_name).items()))
    fields = {"description": draft["text"], "config": {}, **extra_fields(draft)}
    fields["config"]["user.from-file"] = draft["text"]
    if draft.random.random() < 0.3 and "$" not in (value := draft.random.choice(values)):
        fields["config"][key] = value
    if draft.random.random() < 0.2 and draft.setting.name != "two-clients":  # lxc ignores such a field, and troupe refuses it
        parts = [fields, *(item for value in fields.values() if isinstance(value, list) for item in value if isinstance(item, dict))]
        part = draft.random.choice(parts)
        name = draft.random.choice(list(part))
        part[name[:-1]] = part.pop(name)
    return json.dumps(fields, ensure_ascii=False)


def standard_actions(features, kind_name, words, verbs=VERBS, extra_fields=lambda draft: {}, after_name="", has_plan=False):
    """`words` begin the command, and have {verb} in the verb's place. `after_name` is what a creation needs besides the name."""
    own = KINDS[kind_name].fields[-1]
    CHOOSERS[f"{kind_name}_definition"] = lambda draft: definition(kind_name, extra_fields, draft)

    def declare(verb, typed, rest, effects, **more):
        if verb in verbs.split():
            chooser = f"new_{kind_name}" if typed == "create" else kind_name
            template = f"{words.replace('{verb}', typed)} {{{own}:{chooser}}} {rest}".strip()
            its_features = f"{features} keys" if verb in ("set", "unset") and len(keys_of(kind_name)) > 1 else features
            action(its_features, template, name=f"{kind_name}_{verb}", **more)(lambda command: effects(command, command.ref(kind_name)))

    from_file = {"stdin": f"{kind_name}_definition"}
    declare("create", "create", after_name, lambda command, ref: [Creates(ref, definition_in(command))], weight=2)
    declare("create_from_file", "create", after_name, lambda command, ref: [Creates(ref, definition_in(command))], **from_file)
    declare("edit", "edit", "", lambda command, ref: [Has(ref, definition_in(command))], **from_file)
    declare("set", "set", f"{{setting:{kind_name}_setting}}", lambda command, ref: [sets(ref, command["setting"])])
    declare("unset", "unset", f"{{key:{kind_name}_key}}", lambda command, ref: [sets(ref, command["key"])])
    declare("rename", "rename", f"{{target:new_{kind_name}}}", lambda command, ref: [Renames(ref, command.target(kind_name))])
    declare("delete", "delete", "", lambda command, ref: [Deletes(ref)], has_plan=has_plan)


def setting_actions(features, kind_name, words, *settings):
    """Each setting is an action. `words` are the command without it."""
    def declare(setting):
        @action(features, f"{words} '{setting}'", name=f"{kind_name}_{setting}", weight=0.5)
        def effects(command):
            return [sets(command.ref(kind_name), setting)]

    for setting in settings:
        declare(setting)


def undoing_action(features, kind_name, name, template, undoes):
    """As in `changing_actions`, for one that needs an earlier command of another."""
    action(features, template, name=name, undoes=undoes)(lambda command: [Changes(command.ref(kind_name))])


def changing_actions(features, kind_name, **templates):
    """Actions that change one resource, in a way that is not checked."""
    for name, template in templates.items():
        action(features, template, name=name)(lambda command: [Changes(command.ref(kind_name))])
