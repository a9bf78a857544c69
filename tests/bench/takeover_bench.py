"""A takeover of 20 running containers, beside the old server's own shutdown and start with the same containers."""

import os
import time

from bench_client import report, say
from real_lxd import Incus, Lxd
from takeover_cases import FurnishedServer
from troupe_e2e import run


def seconds(work):
    begin = time.perf_counter()
    work()
    return round(time.perf_counter() - begin, 2)


def measure(old_kind, old_driver):
    class Server(FurnishedServer):
        kind, driver, count = old_kind, old_driver, 20
        has_extras = driver in ("dir", "btrfs")  # the others run in an emulated host, where these take too long

    def restart():
        run(Server.old.program, "shutdown", env=Server.old.env)
        Server.old.process.wait()
        run(Server.old.start().program, "waitready", env=Server.old.env)

    try:
        Server.setUpClass()
        before = Server.state()
        figures = {"own_restart_s": seconds(restart)}
        for name, options in (("takeover_s", ()), ("undo_s", ("--undo",))):
            figures[name] = seconds(lambda: Server.takeover(*options))
            assert Server.state() == before
        return figures
    finally:
        Server.doClassCleanups()


if __name__ == "__main__":
    results = {}
    for kind in (Lxd, Incus):
        for driver in os.environ.get("BENCH_DRIVERS", "dir btrfs").split() if kind.is_installed() else ():
            results[f"{kind.__name__} {driver}"] = measure(kind, driver)
            say(f"{kind.__name__} {driver}: {results[f'{kind.__name__} {driver}']}")
    report({"takeover": results})
