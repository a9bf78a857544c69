"""What happens to the servers without anybody's command.

A function that performs it returns why it cannot, or else None or the outcome of the operator's command that is part of it."""

import signal
import time

from generation.choosers import values
from model.command import action
from model.effects import ComesBack, CutsPower, EndsDaemon, LosesPower, StaysOff
from model.refs import Ref
from world.daemons import restart_at, start

DELAY = "--after {delay}"  # to meet a command that runs at the same time


def ending(end, starts_again=True):
    def perform(world, command):
        host = world.hosts[command["host"]]
        if not host.is_on:
            return "the host is off"
        if not starts_again and not all(each.is_on for each in world.hosts.values()):
            return "the cluster would lose its quorum"
        time.sleep(float(command.fields.get("delay", 0)))
        end(host)
        return start(world, [host] if starts_again else [])
    return perform


def shut_down(host):
    host.end_daemon(signal.SIGPWR)
    host.power_off()


def host_of(command):
    return Ref(command["host"], "")


@action("crashes", "restart-daemon {host}", DELAY, name="restart_daemon", program="world", perform=ending(lambda host: host.end_daemon(signal.SIGTERM)))
@action("crashes", "kill-daemon {host}", DELAY, program="world", perform=ending(lambda host: host.end_daemon(signal.SIGKILL)), weight=3)
def kill_daemon(command):
    return [EndsDaemon(host_of(command))]


@action("crashes boot", "reboot {host}", DELAY, program="world", perform=ending(shut_down), weight=1.5)
def reboot(command):
    return [LosesPower(host_of(command))]


@action("crashes boot", "cut-power {host}", DELAY, program="world", perform=ending(lambda host: host.power_off()), weight=1.5)
def cut_power(command):
    return [CutsPower(host_of(command))]


@action("member-loss", "switch-off {host:busy_member}", DELAY, program="world", weight=2, perform=ending(lambda host: host.power_off(), starts_again=False))
def switch_off(command):
    return [StaysOff(host_of(command))]


def switch_on(world, command):
    host = world.hosts[command["host"]]
    if host.is_lost:
        return "the host is lost for good"
    return "the host is on" if host.is_on else start(world, [host])


@action("member-loss", "switch-on {host:member_that_is_off}", program="world", perform=switch_on, name="switch_on", weight=2)
def returns(command):
    return [ComesBack(host_of(command))]


def pass_time(world, command):
    """The clocks are set just before a full hour, so that schedules come due in their usual way."""
    lead_seconds = 2 * sum(host.is_on for host in world.hosts.values())
    hour = (int(world.now()) // 3600 + int(command["hours"])) * 3600
    restart_at(world, hour - lead_seconds)
    time.sleep(max(hour + 1.5 - world.now(), 0))


@action("time", "pass-hours {hours}", program="world", perform=pass_time, weight=4)
def pass_hours(command):
    return [EndsDaemon(Ref("*", ""))]


values(delay=["0.02", "0.05", "0.1", "0.2", "0.5"], hours=["1", "1", "2", "25"])
