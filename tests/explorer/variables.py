"""The variables of a script: values that only exist while it runs, such as $EVENT."""

import contextlib
import dataclasses
import re

from promises.bystanders import RUNNING, STOPPED
from world.api import Unavailable
from world.settings import BYSTANDER, NETWORK, trust_token
from world.system import SetUpError, within


def reserved_address(session, instance):
    def lease():
        leases = session.observer.api(instance.site).get(f"/1.0/networks/{NETWORK}/leases?project={BYSTANDER}")
        return next((each["address"] for each in leases if each["hostname"].startswith(instance.name)), None)

    if address := within(30, lease):
        return address
    raise SetUpError(f"{instance} has no address")


def last_change(session, site):
    """The number of the latest event that has changed one of the operator's resources."""
    events = [event for (its_site, _), events in session.state.events.items() if its_site == site for event in events]
    return max(event["number"] for event in events if event["metadata"].get("changes") and event.get("project") != BYSTANDER
               and event["number"] > session.first_event[site])


def cancellable_operation(session, site):
    """It waits a moment for one, because the command that starts it runs at the same time."""
    def find():
        running = session.observer.api(site).get("/1.0/operations?recursion=1&all-projects=true").get("running") or []
        return next((each["id"] for each in running if each["may_cancel"]), "")

    return within(0.3, find)


def last_of(session, site, url, field):
    return session.observer.api(site).get(url)[-1][field]


VARIABLES = {
    "EVENT": last_change,
    "BACKUP": lambda session, site: max(session.state.of_type("backup"), key=lambda backup: backup.body["created_at"]).body["id"],
    "OPERATION": cancellable_operation,
    "WARNING": lambda session, site: last_of(session, site, "/1.0/warnings?recursion=1", "uuid"),
    "TOKEN": lambda session, site: trust_token(session.world, "b" if site == "a" else "a", "standby"),  # of the other server
    "LONG_TEXT": lambda session, site: "long-" * 24000,  # just below the limit of one argument
    "BYSTANDER_ADDRESS": lambda session, site: session.memory.bystanders[STOPPED],
    "BYSTANDER_MAC": lambda session, site: session.state.resources[RUNNING].config["volatile.eth0.hwaddr"],
}


def expanded(line, session):
    """A variable without a value is empty, as in a shell."""
    def value(match):
        with contextlib.suppress(Unavailable, SetUpError, LookupError, ValueError):
            return str(VARIABLES[match[1]](session, session.setting.site_of(line.user)))
        return ""

    def expand(text):
        return re.sub(rf"\$({'|'.join(VARIABLES)})\b", value, text)

    return dataclasses.replace(line, words=tuple(map(expand, line.words)), stdin=expand(line.stdin))
