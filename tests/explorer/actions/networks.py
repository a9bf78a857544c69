"""Networks and what belongs to them. The network of the other tenant is not among their names."""

from actions.standard import changing_actions, standard_actions, undoing_action
from generation.choosers import values
from model.command import action
from model.effects import Sets


def rules(draft):
    return {"ingress": [{"action": "allow", "protocol": "tcp", "destination_port": "22", "source": "192.0.2.10", "state": "enabled"}]}


standard_actions("networks", "network", "network {verb}")
standard_actions("networks", "forward", "network forward {verb} {network}", "create create_from_file edit set unset delete")
standard_actions("firewalls", "acl", "network acl {verb}", extra_fields=rules)
standard_actions("firewalls", "address_set", "network address-set {verb}", extra_fields=lambda draft: {"addresses": ["192.0.2.10"]})
standard_actions("firewalls", "zone", "network zone {verb}", "create create_from_file edit set unset delete")
standard_actions("firewalls", "record", "network zone record {verb} {zone}", "create create_from_file edit set unset delete")

changing_actions("networks", "forward", forward_port_add="network forward port add {network} {forward} tcp {port} {instance}")
undoing_action("networks", "forward", "forward_port_remove", "network forward port remove {network} {forward} --force", "forward_port_add")
changing_actions("firewalls", "acl",
                 rule_add="network acl rule add {acl} {direction} action=reject protocol=tcp destination_port={port}",
                 rule_remove="network acl rule remove {acl} {direction} --force")
changing_actions("firewalls", "address_set",
                 address_add="network address-set add {address_set} 192.0.2.10",
                 address_remove="network address-set remove {address_set} 192.0.2.10")
changing_actions("firewalls", "record",
                 entry_add="network zone record entry add {zone} {record} A 192.0.2.10",
                 entry_remove="network zone record entry remove {zone} {record} A 192.0.2.10")
changing_actions("networks", "instance", network_detach="network detach {network} {instance}")
undoing_action("networks", "profile", "network_detach_profile", "network detach-profile {network} {profile}", "network_attach_profile")


@action("networks", "network attach-profile {network} {profile} {device:any_device}", name="network_attach_profile")
@action("networks nics", "network attach {network} {instance} {device:any_device}", weight=3)
def network_attach(command):
    owner = command.ref("profile" if "profile" in command.fields else "instance")
    return [Sets(owner, ("devices", command["device"] or command["network"]), {"type": "nic"})]


@action("firewalls", "network set {network} security.acls={acl}", weight=2)
def use_acl(command):
    return [Sets(command.ref("network"), ("config", "security.acls"), command["acl"] or None)]


@action("firewalls", "network set {network} dns.zone.forward={zone}")
def use_zone(command):
    return [Sets(command.ref("network"), ("config", "dns.zone.forward"), command["zone"] or None)]


values(direction=["ingress", "egress"])
