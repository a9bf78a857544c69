"""Identities, sinks, warnings and operations."""

from actions.standard import changing_actions, standard_actions, undoing_action
from generation.choosers import values
from model.command import action
from model.effects import Changes, Creates, Deletes, Has, Touches

standard_actions("access", "group", "auth group {verb}", "create rename")
standard_actions("access", "provider_group", "auth identity-provider-group {verb}", "create delete")
standard_actions("access", "sink", "sink {verb}", "delete")

changing_actions("access", "group", permission_add="auth group permission add {group} project /1.0/projects/{project} operator")
undoing_action("access", "group", "permission_remove", "auth group permission remove {group} project /1.0/projects/{project} operator", "permission_add")
changing_actions("access", "provider_group", provider_group_add="auth identity-provider-group group add {provider_group} {group}")
undoing_action("access", "provider_group", "provider_group_remove", "auth identity-provider-group group remove {provider_group} {group}",
               "provider_group_add")
changing_actions("access", "identity",
                 identity_group_add="auth identity group add bearer/{identity} {group}",
                 identity_group_remove="auth identity group remove bearer/{identity} {group}",
                 token_issue="auth identity token issue bearer/{identity}",
                 token_revoke="auth identity token revoke bearer/{identity}")
changing_actions("access", "sink", sink_test="sink test {sink}", sink_dead_letters="sink dead-letters {sink} --delete")


@action("access", "auth group delete {group}")
def group_delete(command):
    return [Deletes(command.ref("group")), Changes(command.at("auth/*"))]


@action("access", "auth identity create bearer/{identity:new}", weight=2)
def identity_create(command):
    return [Touches(command.ref("identity"))]


@action("access", "auth identity delete bearer/{identity}")
def identity_delete(command):
    return [Deletes(command.ref("identity"))]


@action("access", "config trust revoke-token {invitee}", name="revoke_token")
@action("access", "config trust add --name {invitee:new}")
def trust_add(command):
    return [Touches(command.ref("invitee"))]


def filter_in(command):
    return {"filter": [command["subject"], command["second_subject"]]}


@action("access", "sink create {sink:new} file --filter {subject} --filter {second_subject}", name="sink_create_with_two_filters")
@action("access", "sink create {sink:new} file --filter {subject},{second_subject}", weight=2)
def sink_create(command):
    return [Creates(command.ref("sink"), filter_in(command))]


@action("access", "sink set {sink} --filter {subject},{second_subject}")
def sink_set(command):
    return [Has(command.ref("sink"), filter_in(command))]


@action("access space", "warning delete --all", name="warning_delete", weight=0.3)
@action("access space", "warning acknowledge {warning}", weight=0.3)
def warning_acknowledge(command):
    return []


@action("races", "operation cancel {operation}", weight=0.3)
def operation_cancel(command):
    return []


values(operation=["$OPERATION"], subject=["default.instance.>", "*.profile.>"], second_subject=["shop.>", "acme.>"], warning=["$WARNING"])
