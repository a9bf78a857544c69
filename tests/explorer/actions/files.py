"""Files and commands in instances. The client's directory has the files `page` and `site/page`."""

import dataclasses

from generation.choosers import values
from model.command import action
from model.data_effects import FillsPool, WritesFile
from model.effects import Effect


@dataclasses.dataclass(frozen=True)
class Prints(Effect):
    text: str

    def unmet(self, change):
        if not any(each.outcome.output == self.text for each in change.executions):
            yield f"the command does not print {self.text!r}"


@action("files", "file push - {instance}/srv/{file} --create-dirs", stdin="text", weight=3)
def file_push(command):
    return [WritesFile(command.ref("instance"), f"/srv/{command['file']}", command.stdin)]


@action("files", "file push --recursive {path:local_directory} {instance}/srv/")
def file_push_directory(command):
    below = "" if command["path"] == "." else "/site"
    return [WritesFile(command.ref("instance"), f"/srv{below}/page", "page\n")]


@action("files", "file delete {instance}/srv/{file}")
def file_delete(command):
    return [WritesFile(command.ref("instance"), f"/srv/{command['file']}", None)]


@action("files", "storage volume file push - {pool} {volume}/srv/{file} --create-dirs", stdin="text", weight=2)
def volume_file_push(command):
    return [WritesFile(command.ref("volume"), f"/srv/{command['file']}", command.stdin)]


@action("files", "storage volume file delete {pool} {volume}/srv/{file}", weight=0.5)
def volume_file_delete(command):
    return [WritesFile(command.ref("volume"), f"/srv/{command['file']}", None)]


@action("files", "exec {instance:running} -- sh -c 'exec {redirection} >/srv/{file}; sleep 0.3; echo {text}'", weight=2)
def exec_to_file(command):
    return [WritesFile(command.ref("instance"), f"/srv/{command['file']}", command["text"] + "\n")]


@action("files", "exec {instance:running} -- cat", stdin="text")
def exec_with_input(command):
    return [Prints(command.ref("instance"), command.stdin)]


@action("space", "exec {instance:running} -- fill {path:filled_path} {percent}", weight=3)
def fill(command):
    return [FillsPool(command.ref("instance"))]


values(file=["one", "two words"], local_directory=["site", "site/", "."], redirection=["2>&1", "2>&-", "<&-"],
       filled_path=["/", "/", "/", "/data", "/mnt/one"], percent=["0", "30", "47", "47", "92", "100"])
