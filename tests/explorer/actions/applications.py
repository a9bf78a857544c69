"""Containers from OCI images. Each has the volume /data."""

from generation.choosers import values
from model.command import action
from model.data_effects import RollsBack, SharesDisk
from model.effects import Becomes, Creates, Has, Restarts
from world.images import REGISTRY


class CreatesApplication(Creates):
    def imagine(self, sketch):
        sketch.add(self.ref)
        sketch.applications.add(self.ref)


class ReplacesRoot(Restarts):
    """An update gives the application a new root disk. Its volumes keep their data."""

    loses_data = True

    def gives_up(self, resource, change):
        return resource.ref == self.ref


@action("applications", f"launch docker:{REGISTRY}/app:{{tag:good_tag}} {{instance:new}}", "--storage {target_pool}", "--target {member:host}", weight=2)
def launch_application(command):
    instance = command.ref("instance")
    return [CreatesApplication(instance), Becomes(instance, "Running"), SharesDisk(instance, ("/data",))]


@action("applications", f"update {{instance:application}} docker:{REGISTRY}/app:{{tag}} --yes --timeout 3", has_plan=True, weight=3)
def update(command):
    instance = command.ref("instance")
    effects = [Has(instance, {"config": {"image.oci.reference": f"app:{command['tag']}"}}), ReplacesRoot(instance)]
    return effects + [RollsBack(instance)] * (command["tag"] == "broken")


values(good_tag=["1", "2"], tag=["1", "2", "broken"])
