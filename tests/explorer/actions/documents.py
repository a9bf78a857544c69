"""Documents and Compose files. Each apply has the last text of its document, with a few edits."""

import copy
import dataclasses
import json

from actions.applications import CreatesApplication
from generation.choosers import chooser
from model.command import action
from model.data_effects import LeavesStack, SharesDisk
from model.effects import Changes, Effect, Has, Manages, Touches
from world.images import REGISTRY


def edited(draft, name, first, edit):
    key = (draft.site, draft.project, name)
    document = copy.deepcopy(draft.sketch.documents.get(key, first))
    for _ in range(draft.random.choice([1, 1, 2, 3]) if key in draft.sketch.documents else 1):
        edit(document, draft.random)
    draft.sketch.documents[key] = document
    return document


def toggle(mapping, key, value):
    if mapping.pop(key, None) is None:
        mapping[key] = value


def edit_site(site, dice):
    name, volume = dice.choice(["web", "db"]), dice.choice(["data", "logs"])
    instance = site["instances"].get(name, {"config": {}, "devices": {}})
    match dice.randrange(6):
        case 0:
            toggle(site["instances"], name, instance)
        case 1:
            toggle(site["volumes"], volume, {"size": "60MiB"})
        case 2 | 3:
            toggle(instance["devices"], "extra", {"type": "disk", "pool": "main", "source": volume, "path": "/mnt/one"})
        case 4:
            toggle(instance["config"], dice.choice(["user.role", "environment.MODE"]), dice.choice(["one", "two"]))
        case 5:
            toggle(instance, "state", dice.choice(["running", "stopped"]))


@chooser
def site_document(draft):
    site = edited(draft, "site", {"instances": {"web": {"config": {}, "devices": {}}}, "volumes": {"data": {"size": "60MiB"}}}, edit_site)
    return json.dumps({"name": "site", "instances": [{"name": name, "image": "guest", **fields} for name, fields in site["instances"].items()],
                       "storage_volumes": [{"name": name, "pool": "main", "config": config} for name, config in site["volumes"].items()]})


def edit_stack(services, dice):
    name, other = dice.sample(["db", "web"], 2)
    service = services.get(name, {"image": f"{REGISTRY}/app:1", "volumes": [f"{name}:/data"]})
    match dice.randrange(9):
        case 0 | 1:
            toggle(services, name, service)
        case 2:
            service["image"] = f"{REGISTRY}/app:{dice.choice('12')}"
        case 3:
            service["volumes"][:1] = [dice.choice([f"{name}:/data", "/srv/one:/data", f"/srv/{'one' if name == 'db' else 'two'}:/data"])]
        case 4:
            service["volumes"][1:] = [] if service["volumes"][1:] else ["uploads:/mnt/one"]
        case 5:
            toggle(service, "container_name", dice.choice(["db", "test"]))
        case 6:
            toggle(service, "environment", {"MODE": dice.choice(["one", "two"])})
        case 7:
            toggle(service, "depends_on", {other: {"condition": "service_started"}})
        case 8:
            toggle(services, "setup", {"image": f"{REGISTRY}/app:broken"})
            toggle(services, "worker", {"image": f"{REGISTRY}/app:1", "depends_on": {"setup": {"condition": "service_completed_successfully"}}})


@chooser
def compose_file(draft):
    """What has made the apply fail is taken out of the file again."""
    services = edited(draft, "stack", {"db": {"image": f"{REGISTRY}/app:1", "volumes": ["/srv/one:/data"]}}, edit_stack)
    volumes = {mount.partition(":")[0]: {} for service in services.values() for mount in service.get("volumes", []) if mount[0] != "/"}
    text = json.dumps({"name": "stack", "services": services, "volumes": volumes})
    for service in services.values():
        if not service.get("depends_on", {}).keys() <= services.keys():
            del service["depends_on"]
    services.pop("setup", None)
    services.pop("worker", None)
    return text


class Prunes(Effect):
    """What the document no longer lists may be stopped, and its plan says what is deleted."""

    def allows(self, difference, change):
        is_named = any(each.mentions(difference.resource.ref.name) for each in change.executions)
        return is_named and difference.what in ("deleted", "status") and self.ref.covers(difference.resource.ref)


@dataclasses.dataclass(frozen=True)
class RunsImage(CreatesApplication):
    """A service that gets the settings of its file has its image too."""

    image: str = ""

    def is_likely(self, sketch):
        return True

    def unmet(self, change):
        instance = change.after.resources.get(self.ref)
        if not instance:
            yield f"{self.ref} does not exist"
        elif not instance.is_application and any("keeps its image" in each.text for each in change.executions):
            return  # a system container is adopted as it is
        elif instance.config.get("image.oci.reference") != self.image and self._has_new_settings(instance, change):
            yield f"{self.ref} is changed, but has the image {instance.config.get('image.oci.reference')} instead of {self.image}"

    @staticmethod
    def _has_new_settings(instance, change):
        return any(each.resource.key == instance.key and each.what in ("created", "updated") for each in change.differences)


def shares(instance, paths):
    return [Manages(instance), SharesDisk(instance, tuple(paths))]


def document_effects(command, document):
    for entry in document["instances"]:
        instance = command.ref("instance", instance=entry["name"])
        yield Has(instance, {"config": entry["config"], "devices": entry["devices"]})
        yield from shares(instance, (disk["path"] for disk in entry["devices"].values()))
    for entry in document["storage_volumes"]:
        yield Has(command.ref("volume", pool=entry["pool"], volume=entry["name"]), {"config": entry["config"]})


def stack_effects(command, stack):
    yield from (LeavesStack(command.ref("instance", instance=f"{stack['name']}-{name}")) for name in stack["services"])
    yield Changes(command.at("storage-pools/*/volumes/*"))
    for name, service in stack["services"].items():
        instance = command.ref("instance", instance=service.get("container_name", f"{stack['name']}-{name}"))
        yield RunsImage(instance, image=service["image"].rpartition("/")[2])
        yield from shares(instance, (mount.partition(":")[2] for mount in service.get("volumes", [])))


@action("stacks", "apply --yes -f -", "--adopt", name="apply_stack", stdin="compose_file", weight=4)
@action("stacks", "apply --prune --yes -f -", name="prune_stack", stdin="compose_file", weight=2)
@action("documents trash", "apply -f - --prune --yes", name="prune", stdin="site_document", weight=2)
@action("documents", "apply -f -", "--yes", stdin="site_document", weight=4)
def apply(command):
    document = json.loads(command.stdin)
    yield Touches(command.ref("document", document=document["name"]))
    yield from (stack_effects if "services" in document else document_effects)(command, document)
    if "--prune" in command.words:
        yield Prunes(command.at("instances/*"))
        yield Prunes(command.at("networks/*"))


@action("documents stacks", "apply diff -f -", stdin="site_document", weight=0.3)
def apply_diff(command):
    return []


@action("documents", "document release {document}", weight=0.3)
def document_release(command):
    return []
