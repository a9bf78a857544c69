"""Members of a cluster. The member a stays, because the explorer looks at the cluster through it."""

from actions.standard import changing_actions, standard_actions, undoing_action
from generation.choosers import values
from model.command import action
from model.effects import Changes, Deletes, Effect, Has, Manages, Sets, Touches
from model.refs import Ref

standard_actions("cluster", "cluster_group", "cluster group {verb}", "create edit set unset rename delete")
standard_actions("cluster", "placement_group", "placement-group {verb}", "create edit set unset rename delete", after_name="policy=spread rigor=permissive",
                 extra_fields=lambda draft: {"config": {"policy": "compact", "rigor": "permissive"}})
standard_actions("cluster", "member", "cluster {verb}", "edit set unset")
changing_actions("cluster", "member", role_add="cluster role add {member} ovn-chassis")
undoing_action("cluster", "member", "role_remove", "cluster role remove {member} ovn-chassis", "role_add")


def everything(command):
    return Ref(command.site, "*", "*")


@action("cluster", "cluster group remove {member} {cluster_group}", name="cluster_group_remove")
@action("cluster", "cluster group assign {member} default,{cluster_group}", name="cluster_group_assign")
@action("cluster", "cluster group add {member} {cluster_group}")
def cluster_group_add(command):
    return [Changes(command.at("cluster/*"))]


@action("cluster", "config set {instance} placement.group={placement_group}")
def use_placement_group(command):
    return [Sets(command.ref("instance"), ("config", "placement.group"), command["placement_group"] or None)]


@action("cluster", "cluster rebalance --run", name="rebalance")
@action("cluster", "cluster restore {member}", name="member_restore", weight=3)
@action("cluster member-loss", "cluster evacuate {member}", weight=3)
def evacuate(command):
    return [Manages(everything(command))]


@action("cluster", "cluster revoke-token {joiner}", name="cluster_revoke_token")
@action("cluster", "cluster add {joiner:new}")
def cluster_add(command):
    return [Touches(command.ref("joiner"))]


@action("member-loss", "config set cluster.healing_threshold={value:healing_threshold}")
def set_automatic_failover(command):
    return [Has(command.at("server"))]


@action("member-loss", "cluster failover {member:member_that_is_off} --yes", weight=3)
def failover(command):
    return [Manages(everything(command))]


class ForgetsLocalData(Effect):
    """A forced removal gives up what only that member has. Its `ref` has the member as its site."""

    loses_data = True

    def gives_up(self, resource, change):
        return resource.host == self.ref.site and resource.pool != "main"


@action("member-loss", "cluster remove {member} --force --yes", name="member_remove_by_force", weight=1.5)
@action("member-loss", "cluster remove {member}", weight=1.5)
def member_remove(command):
    effects = [Deletes(command.ref("member")), Manages(everything(command))]
    return effects + [ForgetsLocalData(Ref(command["member"], ""))] * ("--force" in command.words)


values(healing_threshold=["0", "15"])
