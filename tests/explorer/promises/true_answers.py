"""Promise 4: a success has its whole effect. A failure has none, or names what is left. The run does what its plan said.
No process is killed without its grace period, unless that was asked for or its host is fenced."""

from model.change import Difference, Finding, has_word
from model.data_effects import Copies, Rehearses
from model.effects import Creates, LosesPower
from model.refs import is_true
from model.state import COPIES, HOLDERS
from promises.data_stays import is_planned, is_spent, is_temporary, loss_of
from world.settings import BYSTANDER, POOLS
from world.world import TIMED_OUT

MISUSE = 2  # the client's exit status
UNREMARKABLE_TYPES = ("image", "warning", "operation", "host_directory", "certificate", "identity", "document")  # they come and go as side effects


def after_step(change):
    for execution in change.executions:
        yield from check_answer(execution, change)
        if execution.plan and execution.has_succeeded:
            yield from check_plan(execution, change)
    for _, effect in change.certain_effects():
        for problem in effect.unmet(change):
            yield Finding(effect.promise, "effect-missing", problem)
    for difference in change.differences:
        if not is_explained(difference, change):
            yield Finding(promise_for(difference.resource.ref.project), "side-effect", str(difference))
    for guest in change.ended_guests:
        yield from check_end(guest, change)
    yield from check_statuses(change)
    yield from check_starts(change)


def promise_for(project):
    return 5 if project == BYSTANDER else 4


def check_answer(execution, change):
    outcome = execution.outcome
    may_be_silent = change.is_interrupted or len(change.executions) > 1 or execution.command.fields.get("redirection") == "2>&-"
    if outcome.status == TIMED_OUT:
        yield Finding(4, "no-answer", "the command does not end")
    elif outcome.status != 0 and not outcome.text.strip() and not may_be_silent:
        yield Finding(4, "no-cause", f"the command ends with {outcome.status}, and names no cause")
    elif outcome.status == 0 and execution.command.leaves_name_to_server and len(change.executions) == 1:
        is_creation = any(isinstance(effect, Creates) or type(effect) is Copies for effect in execution.effects)
        if is_creation and not any(difference.what == "created" for difference in change.differences):
            yield Finding(4, "effect-missing", "the command accepts an empty name, and creates nothing")


def check_plan(execution, change):
    if execution.plan.status not in (0, MISUSE):
        yield Finding(4, "plan-refused", f"the command succeeds, but its dry run said: {execution.plan.errors.strip():.200}")
    if execution.plan.status != 0:
        return
    for holder in change.before.of_type(*HOLDERS):
        is_named = holder.ref.name in execution.command.words or has_word(execution.plan.text, holder.ref.name)
        if loss_of(holder, change) and not is_named and not is_spent(holder, change):
            yield Finding(4, "plan-silent", f"{holder.ref} {loss_of(holder, change)}, and the plan does not name it")


def is_explained(difference, change):
    resource = difference.resource
    if difference.what == "deleted" and resource.type in (*COPIES, *HOLDERS) and resource.type != "image":
        return True  # promises 1 and 2 decide that
    if resource.type in UNREMARKABLE_TYPES or happens_by_itself(difference, change):
        return True
    if any(effect.allows(difference, change) for effect in change.possible_effects()):
        return True
    if difference.what == "created" and resource.ref.project != BYSTANDER and any(each.has_succeeded and each.effects for each in change.executions):
        return True  # such as the volumes of an application
    if difference.what == "deleted" and is_planned(resource, change):
        return True
    return any(is_named_leftover(difference, execution, change) for execution in change.executions if not execution.has_succeeded)


def is_named_leftover(difference, execution, change):
    """An instance stands for its snapshots, and for the volumes of its image."""
    resource = difference.resource
    is_related = difference.what == "created" or any(effect.allows(difference, change) for effect in execution.effects)
    names = [resource.ref.name, resource.ref.parent.name, resource.ref.name.removesuffix("-data")]
    return is_related and (change.is_interrupted or execution.mentions(*names))


def happens_by_itself(difference, change):
    resource = difference.resource
    parent = change.after.resources.get(resource.ref.parent)
    has_schedule = any(job.config.get("schedule") for job in change.after.of_type("replication_job"))
    if resource.ref.project.startswith("drill-") or resource.ref.name.startswith("drill-"):
        return True
    if resource.ref.path == "profiles/default" and difference.what in ("created", "renamed", "deleted"):  # it follows its project
        return any(each.resource.ref.path == f"projects/{resource.ref.project}" for each in change.differences)
    if has_schedule and (resource.is_replica or (parent and parent.is_replica)):
        return True
    if difference.what == "created":
        return resource.type == "backup" or bool(resource.type.endswith("snapshot") and parent and parent.config.get("snapshots.schedule"))
    if difference.what == "location" and resource.type == "storage_volume" and resource.pool == POOLS[0]:
        return True  # a volume of the shared pool goes to the member that needs it
    if difference.what == "location" and resource.type == "trash_entry" and resource.pool == POOLS[0]:
        return not change.after.sees(resource.host)  # another member takes it over
    if difference.what in ("status", "location") and resource.type in HOLDERS:
        return is_unsteady(resource, change) or is_autostart(difference, change)
    return False


def is_unsteady(holder, change):
    """It can end by itself, or its host is off or has just returned."""
    is_host_steady = all(state.sees(holder.host) for state in (change.before, change.after))
    return holder.is_fragile or change.new.get(holder.key, holder).is_fragile or not is_host_steady or holder.status == "Error"


def is_autostart(difference, change):
    """The boot order can delay a start beyond the step that has booted the host."""
    instance = difference.resource
    should_run = instance.key in change.memory.awaits_start or instance.config.get("boot.autostart") == "true"
    return difference.detail in ("Starting", "Running") and should_run and change.memory.has_booted


def check_end(guest, change):
    instance = change.instance_of(guest)
    effects = change.possible_effects()
    if not instance or is_unsteady(instance, change) or change.has_effect(Rehearses) or is_temporary(guest, change):
        return
    as_status = Difference("status", instance, "Stopped")
    permitting = [effect for each in change.executions for effect in each.effects if effect.allows(as_status, change)]
    if guest in change.before.guests and not permitting and not is_planned(instance, change):
        yield Finding(promise_for(guest.project), "unasked-stop", f"the init process of {instance.ref} has ended")
    may_kill = any(effect.kills and effect.allows(as_status, change) for effect in effects)
    was_starting = guest not in change.before.guests and change.is_interrupted  # an init can miss a signal in its first moments
    if guest.run and not was_starting and not guest.has_stopped and not may_kill and not is_fenced(instance, change):
        yield Finding(4, "no-grace", f"{instance.ref} was killed without its grace period")


def is_fenced(instance, change):
    """With automatic failover, a member kills its instances on the shared pool when it cannot renew its lease."""
    has_failover = any(server.config.get("cluster.healing_threshold", "0") != "0" for server in change.before.of_type("server"))
    is_cluster_whole = all(change.after.sees(member.ref.name) for member in change.after.of_type("cluster_member"))
    return has_failover and (change.has_effect(LosesPower) or change.is_interrupted or not is_cluster_whole)


def check_statuses(change):
    """A guest can start or end while the state is read, so the status must match one of two moments."""
    moments = [{(guest.host, guest.project, guest.instance) for guest in guests} for guests in (change.after.guests, change.witness.running())]
    for instance in change.after.of_type("instance"):
        if is_unsteady(instance, change) or instance.status not in ("Running", "Stopped"):
            continue
        runs = {(instance.host, instance.ref.project, instance.ref.name) in moment for moment in moments}
        if (instance.status == "Running") not in runs:
            yield Finding(4, "wrong-status", f"{instance.ref} is listed as {instance.status}, but its init process says otherwise")


def check_starts(change):
    """A setting that forbids a start holds for as long as it is set, for clients and for the daemon itself."""
    for guest in change.witness.guests[change.before.guest_count:change.after.guest_count]:
        instance = change.instance_of(guest)
        if instance and change.after.sees(guest.host) and all(forbids_start(instance, state) for state in (change.before, change.after)):
            yield Finding(4, "forbidden-start", f"{instance.ref} has started, although it is protected or its project is suspended")


def forbids_start(instance, state):
    config = state.resources[instance.ref].config if instance.ref in state.resources else {}
    project_config = state.project_config(instance.ref.site, instance.ref.project) or {}
    return is_true(config.get("security.protection.start")) or is_true(project_config.get("security.suspended"))
