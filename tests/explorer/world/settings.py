"""The servers with which a run begins."""

import concurrent.futures
import dataclasses
import json

from world import vms
from world.drivers import common_config, member_config
from world.system import SetUpError, within

POOLS = ("main", "spare")
NETWORK = "lan"
SUBNET = "10.88.0"
BYSTANDER = "bystander"  # another tenant's project. The operator has default, shop and acme, and the user `tenant` is restricted to acme
SECRET = "secret-of-the-bystander"
FIRST_PASSWORD = "secret"  # of each backup repository
TENANT_CONFIG = ["restricted=true", "features.images=false", "features.profiles=true", "restricted.snapshots=allow", "restricted.backups=allow",
                 "restricted.networks.filtering=true"]
PROJECT_CONFIGS = {"shop": ["features.images=false", "features.profiles=false", "features.storage.volumes=true"], "acme": TENANT_CONFIG, BYSTANDER: TENANT_CONFIG}


@dataclasses.dataclass(frozen=True)
class Setting:
    name: str
    hosts: str
    is_cluster: bool = False

    @property
    def sites(self):
        """A site has one database: it is a single server, or a cluster with the name of its first host."""
        return self.hosts[0] if self.is_cluster else self.hosts

    def site_of(self, user):
        return user if user in self.sites else self.sites[0]


SETTINGS = {each.name: each for each in (
    Setting("one-server", "a"),
    Setting("two-servers", "ab"),
    Setting("two-clients", "ab"),  # each command runs through `troupe` on a, and through `lxc` on b
    Setting("cluster", "abc", is_cluster=True),
)}


def set_up(world, setting, drivers):
    """`drivers` are those of the pools. In a cluster, the pool `main` is shared."""
    for host in world.hosts.values():
        host.power_on()
        host.spawn_daemon()
    for host in world.hosts.values():
        host.await_daemon()
    if setting.is_cluster:
        form_cluster(world)
    with concurrent.futures.ThreadPoolExecutor() as threads:
        list(threads.map(lambda site: furnish(world, setting, site, drivers), setting.sites))
    if setting.name == "two-servers":
        for host, other in ("ab", "ba"):
            world.must(host, "remote", "add", other, trust_token(world, other, f"root-on-{host}"))
    world.must("tenant", "remote", "add", "provider", trust_token(world, "a", "tenant", "--restricted", "--projects", "acme"))
    world.must("tenant", "remote", "switch", "provider")
    world.must("tenant", "project", "switch", "acme")


def trust_token(world, host, name, *options):
    return world.must(host, "config", "trust", "add", "--name", name, *options).split()[-1]


def form_cluster(world):
    first, *others = world.hosts
    world.must(first, "cluster", "enable", first)
    world.must(first, "config", "set", "cluster.offline_threshold=10")
    for host in others:
        world.must(host, "cluster", "join", world.must(first, "cluster", "add", host).split()[-1])

    def has_all_voters():
        return all("database" in member["roles"] for member in world.hosts[first].api.get("/1.0/cluster/members?recursion=1"))

    if not within(60, has_all_voters):
        raise SetUpError("the cluster does not get three voters")


def furnish(world, setting, site, drivers):
    members = [f"--target={host}" for host in world.hosts] if setting.is_cluster else []
    if not setting.is_cluster:
        listen(world, site)
    for pool, driver in zip(POOLS, drivers):
        create_pool(world, site, setting.is_cluster, pool, driver)
    for member in members:
        world.must(site, "network", "create", NETWORK, member)
    world.must(site, "network", "create", NETWORK, f"ipv4.address={SUBNET}.1/24", "ipv6.address=none")
    add_image_and_projects(world, site)
    if site == setting.sites[0]:
        add_bystander(world, site, members[:1])


def furnish_again(world, site):
    """Adds what `troupe recover` does not bring back."""
    listen(world, site)
    add_image_and_projects(world, site)
    world.must(site, "config", "trust", "add", str(world.home / ".config/tenant/client.crt"), "--name", "tenant", "--restricted", "--projects", "acme")


def listen(world, site):
    world.must(site, "config", "set", f"core.https_address={world.hosts[site].address}:8443")


def add_image_and_projects(world, site):
    """A project or a default profile that has been recovered stays as it is."""
    api = world.hosts[site].api
    import_container_image(world, site)
    if world.has_vms:
        world.must(site, "image", "import", str(world.directory / "vm.tar"), "--alias", "guest")
    existing = {project["name"] for project in api.get("/1.0/projects?recursion=1")}
    for project, config in PROJECT_CONFIGS.items():
        if project not in existing:
            world.must(site, "project", "create", project, *config, *["restricted.virtual-machines.lowlevel=allow"] * world.has_vms)
    devices = {"root": {"type": "disk", "path": "/", "pool": POOLS[0]}, "eth0": {"type": "nic", "name": "eth0", "network": NETWORK}}
    for project in ("default", "acme", BYSTANDER):
        profile = api.get(f"/1.0/profiles/default?project={project}")
        if not profile["devices"] and not profile["used_by"]:
            config = vms.PROFILE_CONFIG if world.has_vms and project != BYSTANDER else {}
            world.must(site, "profile", "edit", "default", "--project", project, stdin=json.dumps({"config": config, "devices": devices}))


def import_container_image(world, site):
    world.must(site, "image", "import", "../guest.tar", "--alias", container_image(world))


def container_image(world):
    """The operator's commands name the image `guest`, which is a VM's in a run with VMs."""
    return "container" if world.has_vms else "guest"


def create_pool(world, site, is_cluster, pool, driver):
    create, is_shared = (site, "storage", "create", pool, driver), is_cluster and pool == POOLS[0]
    for member in world.hosts if is_cluster else ():
        world.must(*create, *member_config(world, driver, member, pool, is_shared), f"--target={member}")
    own_config = [] if is_cluster else member_config(world, driver, site, pool, is_shared)
    world.must(*create, *own_config, *common_config(world, driver, is_shared))


def add_bystander(world, site, target):
    """One instance runs, and one is stopped but has had an address."""
    for name in ("shop-floor", "archive"):
        world.must(site, "launch", container_image(world), name, "--project", BYSTANDER, "--config", f"environment.PASSWORD={SECRET}", *target)
    world.must(site, "exec", "shop-floor", "--project", BYSTANDER, "--", "echo", SECRET)
    world.must(site, "wait", "archive", "ipv4", "--project", BYSTANDER)
    world.must(site, "stop", "archive", "--project", BYSTANDER)
