"""The keys of each kind of resource with their extreme values, from the reference pages that are generated from the product's key tables."""

import functools
import pathlib
import re

REFERENCE = pathlib.Path(__file__).resolve().parents[3] / "docs/reference"
TABLES = {  # the page, and a pattern of its headings
    "instance": ("instance-options", "Keys"),
    "profile": ("instance-options", "Keys"),
    "disk": ("instance-options", "disk"),
    "nic": ("instance-options", "nic-bridged"),
    "pool": ("storage-options", "(dir|btrfs) pool"),
    "volume": ("storage-options", "(dir|btrfs) volume"),
    "network": ("network-options", "bridge"),
    "project": ("project-options", ".*"),
    "server": ("server-options", "images|miscellaneous"),
    "job": ("resource-kinds", "Backup job"),
    "replication": ("resource-kinds", "Replication job"),
    "zone": ("resource-kinds", "Network zone"),
    "placement_group": ("resource-kinds", "Placement group"),
}

# These reach the kernel or the network outside the explorer's namespaces, or let the operator harm other tenants on purpose.
EXCLUDED = re.compile(r"volatile\.|raw\.|linux\.|limits\.hugepages|cluster\.|storage\.|network\.ovn|sftp\.|repository|password|source|tunnel\.|bridge\.ext|initial\.")
TEXTS = ["x", "two words", "ünïcode ✓", "$HOME; `id` \"quoted\" 'too'", "#cloud-config", "$LONG_TEXT"]
VALUES = [
    (r"true or false", ["true", "false"]),
    (r"a size", ["0", "1", "4MiB", "30MiB", "150MiB", "1TiB"]),
    (r"a whole number$|a number", ["0", "1", "2", "1000", "86400"]),
    (r"a duration", ["1M", "1H", "1d", "0d", "100y"]),
    (r"a cron", ["@hourly", "@daily", "@startup", "@never"]),
    (r"a pattern", ["auto%d", "monday", "{{ creation_date }}"]),
    (r"a rate", ["1kbit", "10Mbit", "10MB"]),
    (r"an IPv4 address$", ["10.88.0.1", "10.88.0.200", "$BYSTANDER_ADDRESS"]),
    (r"a unicast MAC", ["02:00:00:00:00:01", "$BYSTANDER_MAC"]),
    (r"none, gzip", ["none", "xz", "zstd-19"]),
    (r"absolute paths", ["/tmp", "/srv/*"]),
]


def values_of(form):
    if limits := re.search(r"(\d+) to (\d+)$", form):
        return list(limits.groups())
    known = next((values for pattern, values in VALUES if re.match(pattern, form)), None)
    return known or (form.split(", ") if re.fullmatch(r"[\w-]+(, [\w-]+)+", form) else TEXTS)


@functools.cache
def keys_of(kind):
    """The values of each key that works for containers."""
    if kind not in TABLES:
        return {"user.note": TEXTS}
    page, headings = TABLES[kind]
    keys, heading = {}, ""
    for line in (REFERENCE / f"{page}.md").read_text().splitlines():
        heading = line.lstrip("# ") if line.startswith("#") else heading
        row = re.match(r"\| `([^`]+)` \| (.*?) \| (.+?) \|", line)
        if row and re.fullmatch(headings, heading) and "refused:" not in line and "(virtual machines only)" not in row[2] and not EXCLUDED.match(row[1]):
            keys[re.sub(r"\*|[A-Z]{4,}", "x", row[1])] = values_of(row[3])
    assert keys, f"{page}.md has no keys of a {kind}"
    return keys
