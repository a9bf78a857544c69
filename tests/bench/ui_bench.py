"""The web UI in Chromium: how soon it shows, how soon it follows, and how a list of 1,000 instances scrolls. The browser draws
without a graphics card, on the same processors as the daemon."""

import gzip
import json
import os
import sys
import tempfile

from bench_client import BenchDaemon, report
from troupe_e2e import BIN
from ui_stage import play

INSTANCES = int(os.environ.get("BENCH_INSTANCES", "1000"))


def sizes():
    """kB as gzip; the terminal, the display and YAML are loaded when they are first shown."""
    found = {}
    for file in (BIN.parent / "ui/assets").iterdir():
        if file.suffix not in (".gz", ".br"):
            part = file.name.split("-")[0]
            part = part if part in ("terminal", "display", "yaml", "manual_pages") else "page"
            found[part] = found.get(part, 0) + len(gzip.compress(file.read_bytes())) / 1000
    return {part: round(size) for part, size in found.items()}


def main():
    daemon = BenchDaemon("btrfs")
    daemon.start().set_up().add_busybox()
    with tempfile.TemporaryFile() as printed:
        play("bench.mjs", daemon, stdout=printed, instances=INSTANCES)
        printed.seek(0)
        figures = json.load(printed)
    problems = daemon.finish()
    report({**figures, "gzip_kb": sizes(), "problems": problems})
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main())
