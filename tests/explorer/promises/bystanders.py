"""Promise 5: another tenant keeps its data, addresses, boot order and secrets. The host keeps its interfaces, routes and DNS.

true_answers.py checks that the other tenant's resources do not change, and leftovers.py that nothing is left at the end."""

import contextlib
import json
import re
import socket

from model.change import Finding
from model.refs import Ref
from promises.outside_causes import lacks_space
from world.host import RESOLVER_ADDRESS, SPARE_INTERFACES, SWITCH_ADDRESS, UPLINK
from world.settings import BYSTANDER, SECRET
from world.system import within

RUNNING, STOPPED = (Ref("a", f"instances/{name}", BYSTANDER) for name in ("shop-floor", "archive"))
SERVICE_PORT = 7  # as in guest/main.cpp
ANSWER_SECONDS = 30
REFUSAL = re.compile(r"not authorized|not found|suspended|your projects", re.IGNORECASE)
TENANT_READS = ["/1.0/operations?recursion=1", "/1.0/operations?all=1&recursion=2", "/1.0/events/history?limit=10000", "/1.0/warnings?recursion=1",
                "/1.0/trash?recursion=1", "/1.0/instances?recursion=1", "/1.0/ids", "/1.0/networks?recursion=1", "/1.0/networks/lan/leases",
                "/1.0/storage-pools?recursion=1", "/1.0/profiles?recursion=1", "/1.0/documents?recursion=1"]


def after_step(change):
    for host in change.world.hosts.values():
        if change.after.sees(host.name):
            yield from check_interfaces(host, change.after)
            yield from check_resolver(host)
    if not change.memory.is_boot_delayed:
        yield from check_service(RUNNING, change.world, change.memory)


def check_interfaces(host, state):
    lines = host.run("ip", "-json", "-4", "-batch", "-", stdin="link\naddress\nroute\n").splitlines()
    links, addresses, routes = (json.loads(line) for line in lines)
    if not any(each.get("local") == host.address for link in addresses if link.get("ifname") == UPLINK for each in link["addr_info"]):
        yield Finding(5, "host-address", f"the host {host.name} has lost its address")
    elif [route.get("gateway") for route in routes if route["dst"] == "default"] != [SWITCH_ADDRESS]:
        yield Finding(5, "host-route", f"the host {host.name} has other default routes")
    running = [instance for instance in state.of_type("instance") if instance.host == host.name and instance.status != "Stopped"]
    attached = {nic.get("parent") for instance in running for nic in instance.devices("nic").values() if nic.get("nictype") == "physical"}
    for name in sorted(SPARE_INTERFACES.keys() - attached - {link["ifname"] for link in links}):
        if not within(2, lambda: name in host.run("ip", "-brief", "link")):
            yield Finding(5, "host-interface", f"the host {host.name} has lost its interface {name}")


def check_resolver(host):
    host.resolver.settimeout(2)
    try:
        with host.socket(socket.SOCK_DGRAM) as client:
            client.sendto(b"question", RESOLVER_ADDRESS)
            while host.resolver.recv(512) != b"question":
                pass
    except OSError:
        yield Finding(5, "host-resolver", f"the host {host.name} does not reach its own resolver")


def guest_of(ref, world):
    return next((guest for guest in world.witness.running() if (guest.instance, guest.project) == (ref.name, ref.project) and guest.run), None)


def check_service(ref, world, memory):
    """A finding stands for the rest of the run, which does not wait for it again."""
    def answers():
        guest = guest_of(ref, world)
        if guest:
            with contextlib.suppress(OSError), world.hosts[guest.host].socket(socket.SOCK_STREAM) as client:
                client.settimeout(1)
                client.connect((memory.bystanders[ref], SERVICE_PORT))
                return client.recv(16).decode() == guest.run
        return False

    if ref in memory.bystanders and not within(ANSWER_SECONDS, answers):
        del memory.bystanders[ref]
        if guest_of(ref, world):
            yield Finding(5, "bystander-address", f"{ref} does not answer at its address")
        else:
            yield Finding(5, "bystander-down", f"{ref} does not run")


def has_failed_over(ref, state):
    """A replication job without `projects` selects the other tenant too."""
    return ref in state.resources and state.resources[ref].config.get("security.protection.start") == "true"


def check_start(session):
    world = session.world
    outcome = world.client("a", ["troupe", "start", STOPPED.name, "--project", BYSTANDER])
    if outcome.status != 0 and not guest_of(STOPPED, world) and not lacks_space(outcome.errors, session.memory):
        yield Finding(5, "bystander-down", f"{STOPPED} does not start: {outcome.errors.strip():.200}")
    else:
        yield from check_service(STOPPED, world, session.memory)


def at_the_end(session):
    if not has_failed_over(STOPPED, session.state):
        yield from check_start(session)
    for url in TENANT_READS:
        for scope in ("project=acme", "all-projects=true"):
            yield from check_tenants_read(f"{url}{'&' if '?' in url else '?'}{scope}", session)


def check_tenants_read(url, session):
    """A refusal is an answer too."""
    outcome = session.world.client("tenant", ["troupe", "query", f"provider:{url}"])
    session.count("reads of the tenant" if outcome.status == 0 else "reads of the tenant refused")
    if SECRET in outcome.text or RUNNING.name in outcome.text:
        yield Finding(5, "secret-read", f"the tenant reads of the other tenant in {url}")
    elif outcome.status != 0 and not REFUSAL.search(outcome.errors):
        yield Finding(5, "tenant-unanswered", f"the tenant gets no answer for {url}: {outcome.errors.strip():.200}")
