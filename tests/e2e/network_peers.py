"""Real peers of the DNS and BGP servers: NSD as a secondary server, and GoBGP."""

import contextlib
import json
import pathlib
import tempfile

from network_e2e import OUTSIDE
from troupe_e2e import eventually

SECRET = "c2VjcmV0IG9mIHRoZSB0ZXN0IHpvbmVzIQ=="
ZONE_PORT = 8853
PEER_SETTINGS = ("dns.nameservers=ns1.example.net", f"peers.nsd.address={OUTSIDE}", f"peers.nsd.key={SECRET}")
ASN, PEER_ASN = 65001, 65002


@contextlib.contextmanager
def secondary_server(namespace, primary, *zones):
    with tempfile.TemporaryDirectory() as directory:
        files = "".join(f'  {name}: "{directory}/{name}"\n' for name in ("pidfile", "zonelistfile", "xfrdfile"))
        text = f'server:\n  ip-address: {OUTSIDE}\n  username: ""\n  database: ""\n  xfrd-reload-timeout: 0\n  rrl-ratelimit: 0\n  zonesdir: "{directory}"\n{files}'
        text += "remote-control:\n  control-enable: no\n"
        for zone in zones:
            text += (f'key:\n  name: "{zone}_nsd."\n  algorithm: hmac-sha256\n  secret: "{SECRET}"\n'
                     f'zone:\n  name: "{zone}"\n  allow-notify: {primary} {zone}_nsd.\n  request-xfr: AXFR {primary}@{ZONE_PORT} {zone}_nsd.\n')
        config = pathlib.Path(directory, "nsd.conf")
        config.write_text(text)
        with namespace.running("nsd", "-d", "-c", config):
            for zone in zones:
                eventually(lambda: resolve(namespace, zone, "SOA"), f"zone {zone} at the secondary", 30)
            yield


def resolve(namespace, name, kind="A", server=OUTSIDE):
    """The sorted values of the answer."""
    return sorted(namespace.run("drill", "-Q", "-t", name, f"@{server}", kind, check=False).stdout.splitlines())


@contextlib.contextmanager
def bgp_peer(namespace, neighbor, password="", family="ipv4"):
    """Yields a function that returns {prefix: next hop} of the received routes."""
    def routes():
        found = json.loads(namespace.run("gobgp", "-u", "127.0.0.1", "-j", "global", "rib", "-a", family, check=False).stdout or "{}")
        found.pop("error", None)  # until gobgpd listens
        return {prefix: next(each["nexthop"] for each in paths[0]["attrs"] if "nexthop" in each) for prefix, paths in found.items()}

    with tempfile.NamedTemporaryFile("w", suffix=".toml") as config:
        config.write(f'[global.config]\nas = {PEER_ASN}\nrouter-id = "{OUTSIDE}"\n'
                     f'[[neighbors]]\n[neighbors.config]\nneighbor-address = "{neighbor}"\npeer-as = {ASN}\nauth-password = "{password}"\n')
        config.flush()
        with namespace.running("gobgpd", "-f", config.name, "--pprof-disable", "--api-hosts=127.0.0.1:50051"):
            yield routes
