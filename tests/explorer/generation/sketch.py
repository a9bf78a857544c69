"""The generator's guess of what exists. It assumes that each command succeeds, and never asks a server, so a seed always gives one script."""

import dataclasses

from model.refs import Ref
from world.settings import POOLS


class Sketch:
    def __init__(self, setting):
        self.statuses = {}  # of all resources; only an instance has one that is not empty
        self.applications = set()
        self.documents = {}  # the last text of each, as data
        self.hosts_off = set()
        self.busy_members = set()  # those that have been given an instance or a volume
        for site in setting.sites:
            for path in (*(f"storage-pools/{pool}" for pool in POOLS), "projects/shop", "projects/acme"):
                self.add(Ref(site, path))
        for member in setting.hosts[1:] if setting.is_cluster else ():
            self.add(Ref("a", f"cluster/members/{member}"))

    def project_config(self, site, project):
        return {"features.storage.volumes": True, "features.profiles": project != "shop"}

    def add(self, ref):
        self.statuses.setdefault(ref, "Stopped" if ref.path.startswith("instances") and ref.path.count("/") == 1 else "")

    def remove(self, ref):
        self.statuses = {each: status for each, status in self.statuses.items() if not ref.covers(each)}
        self.applications.discard(ref)

    def set_status(self, ref, status):
        self.statuses |= {each: status for each, old in self.statuses.items() if old and ref.covers(each)}

    def copy(self, source, target, with_parts=True):
        self.add(target)
        for part in [each for each in self.statuses if with_parts and source.child("*").covers(each)]:
            self.add(dataclasses.replace(target, path=target.path + part.path[len(source.path):]))
        if source in self.applications:
            self.applications.add(target)
