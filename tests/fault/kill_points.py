"""Kills a daemon at the journal points of a request. The daemon must run with TROUPE_FAULTS set."""

import http.client
import io
import json
import tarfile
import uuid

from host_state import ENDED
from troupe_e2e import eventually

BACK = ("failed", "rolledBack")


class Case:
    """A request that begins one saga. `there()` is true after its success, false before it and after its undoing."""

    def __init__(self, method, path, body, there, headers=None, half_way=False, plan=None):
        self.method, self.path, self.body, self.there, self.headers = method, path, body, there, headers or {}
        self.plan = plan          # of a call that cannot be planned
        self.half_way = half_way  # undone, it may stay between the two: what is down stays down


def tiny_image(arch):
    """A unified image with a content of its own."""
    out = io.BytesIO()
    with tarfile.open(fileobj=out, mode="w") as tar:
        text = json.dumps({"architecture": arch, "creation_date": 1, "properties": {"serial": uuid.uuid4().hex}}).encode()
        for name, content in (("metadata.yaml", text), ("rootfs/etc/motd", b"hello\n")):
            entry = tarfile.TarInfo(name)
            entry.size = len(content)
            tar.addfile(entry, io.BytesIO(content))
    return out.getvalue()


class KillPoints:
    """For a test class with `daemon`, its `host`, its `process_env`, and `must`."""

    kills = 0

    # --- the points, from what the daemon tells

    def plan_of(self, case):
        if case.plan:
            return case.plan
        status, envelope = self.daemon.request(case.method, case.path + ("&" if "?" in case.path else "?") + "plan=true", case.body, case.headers)
        self.assertEqual(status, 200, envelope)
        return envelope["metadata"]

    def points(self, plan, seen):
        """[(list to arm, at what it is killed each time that it recovers, whether the saga is committed by then)]

        `seen`: steps that were undone before, in another case of the kind. A living daemon undoes them no other way here."""
        kind = plan["kind"]
        before = [f"{kind}/{s['kind']}" for s in plan["steps"] if not s.get("after")]
        after = [f"{kind}/{s['kind']}" for s in plan["steps"] if s.get("after")]
        moments = {m["name"]: m for m in self.daemon.get("/internal/faults")["moments"]}
        self.assertEqual(set(moments), {"accepted", "begun", "acted", "committing", "committed", "undoing", "undone", "ended"},
                         "a moment that this test does not know where to look for")
        of_step = [m for m in moments.values() if m["of_step"] and not m["of_undo"]]
        forth = [f"{kind}/accepted"] * bool(before)
        forth += [f"{step}/{m['name']}" for step in before for m in of_step]
        forth += [f"{kind}/committing"] * bool(before)
        done = [f"{kind}/committed"]
        done += [f"{step}/{m['name']}" for step in after for m in of_step]
        done += [f"{kind}/ended"] * bool(after)
        back = [f"{kind}/undoing", *(f"{step}/undone" for step in reversed(before)), f"{kind}/ended"]
        found = [(f"{p}=kill", [], False) for p in forth] + [(f"{p}=kill", [], True) for p in done]
        if not set(before) <= seen:
            # A fault point names the first step of its kind, so it cannot reach a last step that is repeated.
            after_all_steps = f"{kind}/committing" if before[-1] in before[:-1] else f"{before[-1]}/acted"
            found += [(f"{after_all_steps}=fail,{p}=kill", [], False) for p in back]
            found += [(f"{kind}/committing=fail,{p}=kill", [], False) for p in back[:2]]  # after these, all goes as above
        if before:  # killed again and again while it undoes what the first kill left
            found.append((f"{forth[-1]}=kill", back, False))
        if after:
            found.append((f"{kind}/committed=kill", done[1:], True))
        seen |= set(before)
        return found

    # --- one kill

    def submit(self, case):
        """Sends the request; returns when it was answered, or cut off."""
        try:
            self.daemon.outcome(case.method, case.path, case.body, case.headers)
        except (OSError, http.client.HTTPException, AssertionError):
            pass  # killed before the answer

    def wait_for_death(self, point):
        code = self.daemon.process.wait(60)
        self.assertEqual(code, -9, f"{point}: the daemon ended by itself")
        self.daemon.process = None
        self.kills += 1

    def operations_of(self, kind):
        by_status = self.daemon.get("/1.0/operations?all=1&recursion=2&limit=100000")
        return {op["id"]: op for some in by_status.values() for op in some if op["kind"] == kind}

    def kill_at(self, case, kind, point, again, is_repeated=False):
        """The operation after the daemon was killed and came back. `is_repeated`: by a job, unless it has succeeded."""
        before = set(self.operations_of(kind))
        self.must("POST", "/internal/faults", {"arm": point})
        self.submit(case)
        if not self.died():
            self.fail(f"{point} was not reached\n{self.daemon.log_tail()}")
        self.wait_for_death(point)
        for later in again:
            self.daemon.process_env = {**self.process_env, "TROUPE_FAULTS": f"{later}=kill"}
            self.daemon.spawn()
            self.wait_for_death(later)
        self.daemon.process_env = dict(self.process_env)
        self.daemon.start()
        eventually(lambda: set(self.host.operations()) <= ENDED, "the end of all operations")
        fresh = {i: op for i, op in self.operations_of(kind).items() if i not in before}
        first = fresh.pop(min(fresh))
        repeats = ["succeeded"] if is_repeated and first["state"] != "succeeded" else []
        self.assertEqual([one["state"] for one in fresh.values()], repeats, f"{point}: {fresh}")
        return first

    def died(self):
        """Whether the daemon has ended or is about to: every point comes before the answer that `submit` waits for."""
        try:
            self.daemon.request("GET", "/1.0")
        except (OSError, http.client.HTTPException):
            return True
        return self.daemon.process.poll() is not None
