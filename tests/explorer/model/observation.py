"""Reads the state of all sites, with the requests that any client can send."""

import collections
import contextlib
import dataclasses
import json
import os
import urllib.parse

from model.refs import Ref
from model.state import Content, Resource, State
from world import vms
from world.api import Unavailable
from world.host import STATE_DIRECTORY
from world.records import Log
from world.system import SetUpError

ATTEMPTS = 3  # a schedule can delete a resource between two requests


def path_of(url):
    return urllib.parse.unquote(urllib.parse.urlsplit(url).path.removeprefix("/1.0").strip("/"))


class Observer:
    def __init__(self, world, setting, reads_files):
        self.world, self.setting, self.reads_files = world, setting, reads_files
        self.events = collections.defaultdict(list)
        self.last_event = dict.fromkeys(setting.sites, 0)

    def api(self, site):
        return self.world.hosts[site].api

    def observe(self, earlier, lists_backups=False):
        """Listing a repository takes a second, so the backups of the earlier state are kept unless `lists_backups` is set."""
        for _ in range(ATTEMPTS):
            try:
                return self._observe(earlier, lists_backups)
            except Unavailable as problem:
                last_problem = problem
        raise SetUpError(f"a server cannot be read: {last_problem}")

    def _observe(self, earlier, lists_backups):
        witness = self.world.witness
        state = State(dict(witness.synced), guest_count=len(witness.guests), collision_count=len(witness.collisions), events=self.events)
        state.guests = frozenset(witness.running())
        state.hosts_on = frozenset(name for name, host in self.world.hosts.items() if host.is_on)
        found = [*self._archives(), *self._host_directories()]
        for site in self.setting.sites:
            if site in state.hosts_on:
                found += [*self._listed(site, earlier), *self._trash(site)]
                self._read_events(site)
            else:
                found += [each for each in earlier.below(Ref(site, "*", "*")) if each.type not in ("host_directory", "backup")]
        state.resources = {resource.ref: resource for resource in found}
        for job in state.of_type("backup_job"):
            state.resources |= {backup.ref: backup for backup in self._backups(job, state, earlier, lists_backups)}
        self._read_contents(state, earlier)
        state.fullness = self._fullness(state)
        state.synced_afterwards, state.time = dict(witness.synced), self.world.now()
        return state

    def _listed(self, site, earlier):
        api, known = self.api(site), earlier.by_key()
        instances = {(each["project"], each["name"]): each for each in api.get("/1.0/instances?recursion=1&all-projects=true")}
        for entry in api.get("/1.0/ids?all-projects=true"):
            ref, was = Ref(site, path_of(entry["url"]), entry["project"]), known.get((site, entry["id"]))
            if entry["type"] == "instance":
                body = instances.get((entry["project"], entry["name"])) or api.get(entry["url"])
            elif was and (was.ref, was.version) == (ref, entry["version"]) and entry["type"] != "cluster_member":
                body = was.body
            else:
                body = api.get(entry["url"])
            yield Resource(ref, entry["type"], entry["id"], body, entry["version"])
        yield Resource(Ref(site, "server"), "server", "server", {"config": api.get("/1.0")["config"]})

    def _read_events(self, site):
        for event in self.api(site).get(f"/1.0/events/history?all-projects=true&type=lifecycle&limit=10000&after={self.last_event[site]}"):
            event["number"] = self.last_event[site] = int(event["cursor"].rpartition(":")[2])
            self.events[site, event.get("resource_id")].append(event)

    def forget_events(self, site):
        self.last_event[site] = 0
        for key in [key for key in self.events if key[0] == site]:
            del self.events[key]

    def _trash(self, site):
        for entry in self.api(site).get("/1.0/trash?recursion=1&all-projects=true"):
            yield Resource(Ref(site, f"trash/{entry['name']}/{entry['id']}", entry["project"]), "trash_entry", entry["id"], entry)

    def _backups(self, job, state, earlier, lists_backups):
        """A pin changes a backup's ID, so a backup is identified by its origin and its time."""
        if lists_backups:
            try:
                listed = [each for each in self.api(job.ref.site).get(job.ref.url("/backups", recursion=1)) if each.get("resource_id")]
                return [Resource(job.ref.child("backups", each["name"], each["created_at"]), "backup", each["resource_id"] + each["created_at"], each)
                        for each in listed if each["type"] != "configuration"]
            except Unavailable as problem:
                state.unlisted[job.ref] = str(problem)
        return earlier.below(job.ref.child("backups"))

    def _archives(self):
        for file in self.world.home.glob("*.tar"):
            if file.name != "guest.tar":
                collection = "volume-archives" if file.name.startswith("volume") else "archives"
                yield Resource(Ref("", f"{collection}/{file.name}"), "archive", f"{file.name}@{file.stat().st_mtime_ns}", {"file": str(file)})

    def _host_directories(self):
        for host in self.world.hosts.values():
            for directory in (host.disk / "srv").iterdir():
                yield Resource(Ref(host.name, f"host/srv/{directory.name}"), "host_directory", directory.name, {"directory": directory})

    def _read_contents(self, state, earlier):
        for directory in state.of_type("host_directory"):
            log = directory.body["directory"] / "store/a-log"
            state.contents[directory.key] = Content(Log.parse(log.read_bytes() if log.exists() else b""))
        for holder in state.of_type("instance", "storage_volume"):
            try:
                if holder.host not in state.hosts_on:
                    raise Unavailable("its host is off")
                state.contents[holder.key] = self.content_of(holder.ref)
            except Unavailable:
                state.unreadable.add(holder.key)
                state.contents[holder.key] = earlier.contents.get(holder.key, Content())

    def content_of(self, ref):
        if self.world.has_vms and ref.path.startswith("instances/"):
            instance = Resource(ref, "instance", "", self.api(ref.site).get(ref.url()))
            if instance.is_vm:
                return Content(Log.parse(vms.read_file(self.world, instance, "/store/a-log")))
        content = Content(Log.parse(self._file(ref, "/store/a-log")[1]))
        return dataclasses.replace(content, files=tuple(self._files_below(ref, "/srv"))) if self.reads_files else content

    def _file(self, ref, path):
        """Its type and its bytes."""
        try:
            headers, content = self.api(ref.site).send("GET", ref.url("/files", path=path))
        except Unavailable as problem:
            if problem.status != 404:
                raise
            self.api(ref.site).get(ref.url())  # raises if the holder itself has vanished
            return "missing", b""
        return headers["X-LXD-type"], content

    def _files_below(self, ref, path):
        type_name, content = self._file(ref, path)
        if type_name == "directory":
            for name in sorted(json.loads(content)["metadata"]):
                yield from self._files_below(ref, f"{path}/{name}")
        elif type_name != "missing":
            yield path, content.decode(errors="replace")

    def _fullness(self, state):
        found = {}
        for pool in state.of_type("storage_pool"):
            for host in state.hosts_on:
                if self.setting.site_of(host) == pool.ref.site:
                    with contextlib.suppress(Unavailable, ZeroDivisionError, FileNotFoundError):
                        found[host, pool.ref.name] = self._fullness_of(pool, self.world.hosts[host])
        return found

    @staticmethod
    def _fullness_of(pool, host):
        """A small btrfs can have no space available while a quarter of it is unused."""
        if pool.body["driver"] == "btrfs":
            space = os.statvfs(f"/proc/{host.pid}/root{STATE_DIRECTORY}/storage-pools/{pool.ref.name}")
            return 1 - space.f_bavail / space.f_blocks
        space = host.api.get(pool.ref.url("/resources"))["space"]
        return space["used"] / space["total"]
