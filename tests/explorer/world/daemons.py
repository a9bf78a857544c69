"""Starts the daemons of several hosts, and sets their clocks."""

import signal
import time

from world.system import within

CLUSTER_SECONDS = 60
DAY_SECONDS = 24 * 3600
FIRST_TIME_OF_DAY = 20 * 3600 + 60  # no hour strikes by itself, and midnight is near


def start(world, hosts):
    for host in hosts:
        if not host.is_on:
            host.power_on()
        host.spawn_daemon()
    for host in hosts:
        host.await_daemon()
    await_cluster(world)


def await_cluster(world):
    """Until the first member knows which of the others are on, and those that are have a leader."""
    def is_current():
        members = world.hosts["a"].api.get("/1.0/cluster/members?recursion=1")
        has_leader = any("database-leader" in member["roles"] and world.hosts[member["server_name"]].is_on for member in members)
        return has_leader and all((member["status"] != "Offline") == world.hosts[member["server_name"]].is_on for member in members)

    if world.hosts["a"].api.get("/1.0/cluster")["enabled"]:
        within(CLUSTER_SECONDS, is_current)


def restart_at(world, moment):
    """The daemons start again with their clocks at this later time."""
    hosts = [host for host in world.hosts.values() if host.is_on]
    for host in hosts:
        host.end_daemon(signal.SIGTERM)
    world.seconds_ahead = moment - int(time.time())
    start(world, hosts)


def set_time_of_day(world):
    """Otherwise the real time would decide in which step a schedule comes due."""
    tomorrow = (int(world.now()) // DAY_SECONDS + 1) * DAY_SECONDS
    restart_at(world, tomorrow + FIRST_TIME_OF_DAY)
