"""Names of resources. A resource is named by its URL, so a parent's name is the beginning of its children's."""

import dataclasses
import fnmatch
import re
import urllib.parse

# The first match applies: the project key that gives a project its own resources of this kind. None: they belong to the server.
SCOPES = [
    (r"instances|trash|documents|placement-groups", ""),
    (r"storage-pools/[^/]*/volumes", "features.storage.volumes"),
    (r"profiles", "features.profiles"),
    (r"images", "features.images"),
    (r"network-zones", "features.networks.zones"),
    (r"network", "features.networks"),
    (r"", None),
]


@dataclasses.dataclass(frozen=True, order=True)
class Ref:
    """`path` is the URL below /1.0. Each field can be a shell pattern."""

    site: str
    path: str
    project: str = ""

    @property
    def name(self):
        return self.path.rpartition("/")[2]

    @property
    def parent(self):
        return dataclasses.replace(self, path=self.path.rsplit("/", 2)[0])

    def child(self, *parts):
        return dataclasses.replace(self, path="/".join([self.path, *parts]))

    def url(self, below="", **query):
        query = urllib.parse.urlencode({**query, "project": self.project} if self.project else query)
        return f"/1.0/{urllib.parse.quote(self.path)}".rstrip("/") + below + (f"?{query}" if query else "")

    def covers(self, other):
        """Whether the other is this resource, or a part of it."""
        is_below = fnmatch.fnmatchcase(other.path, self.path) or fnmatch.fnmatchcase(other.path, self.path + "/*")
        return is_below and fnmatch.fnmatchcase(other.site, self.site) and fnmatch.fnmatchcase(other.project, self.project)

    def __str__(self):
        return f"{self.site}:/{self.path}" + (f"?project={self.project}" if self.project not in ("", "default") else "")


def is_true(value):
    return str(value).lower() in ("true", "1", "yes", "on")


def owner_of(path, project, project_config):
    """The project that has the resource which `project` sees at this path."""
    feature = next(feature for pattern, feature in SCOPES if re.match(pattern, path))
    if feature is None:
        return ""
    if not feature or project_config is None or is_true(project_config.get(feature)):
        return project
    return "default"
