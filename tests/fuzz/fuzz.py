#!/usr/bin/python3
"""Builds the fuzz targets with libFuzzer, ASan and UBSan, and runs them one after the other. Exits 1 on a finding."""
import argparse
import re
import subprocess
import sys
import tempfile
from pathlib import Path

from seeds import SEEDS

ROOT = Path(__file__).resolve().parents[2]
BUILD = ROOT / "build/fuzz"
INPUT_MAX = 4096  # larger seeds are only replayed: they would slow the fuzzer down


def write_seeds(into: Path, size_max: int = sys.maxsize) -> None:
    for target, seeds in SEEDS.items():
        (into / target).mkdir(parents=True, exist_ok=True)
        for name, data in seeds.items():
            if len(data) <= size_max:
                (into / target / name).write_bytes(data)


def replay(program: str) -> int:
    with tempfile.TemporaryDirectory() as directory:
        write_seeds(Path(directory))
        return 1 if subprocess.run([program, directory]).returncode else 0


def build(jobs: int | None) -> None:
    subprocess.run(["cmake", "-S", ROOT, "-B", BUILD, "-G", "Ninja", "--log-level=WARNING", "-DCMAKE_C_COMPILER=clang-22",
                    "-DCMAKE_CXX_COMPILER=clang++-22", "-DTROUPE_SANITIZE=address,undefined,fuzzer-no-link",
                    "-DCMAKE_CXX_FLAGS=-O1 -gline-tables-only -fno-sanitize-recover=all -D_GLIBCXX_ASSERTIONS -Wno-unknown-warning-option"], check=True)
    subprocess.run(["ninja", "-C", BUILD, *([f"-j{jobs}"] if jobs else []), "troupe-fuzz"], check=True)


def fuzz(target: str, seconds: int) -> bool:
    """Returns whether the target ran without a finding. The corpus is kept for the next run."""
    log = BUILD / "logs" / f"{target}.log"
    for directory in (log.parent, BUILD / "findings"):
        directory.mkdir(exist_ok=True)
    with log.open("wb") as output:
        status = subprocess.run([BUILD / "bin/troupe-fuzz", f"--target={target}", f"-max_total_time={seconds}", f"-max_len={INPUT_MAX}",
                                 "-timeout=25", f"-artifact_prefix={BUILD}/findings/{target}-", BUILD / "corpus" / target],
                                stdout=output, stderr=output).returncode
    totals = re.search(r"^#(\d+)\s+DONE\s+cov: (\d+)", log.read_text(errors="replace"), re.M)
    if status != 0 or not totals:
        print(f"{target}: FAILED, see {log}", flush=True)
        return False
    print(f"{target}: {totals[1]} inputs, {totals[2]} edges, no finding", flush=True)
    return True


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("targets", nargs="*", metavar="TARGET", help=f"default: all of {', '.join(SEEDS)}")
    parser.add_argument("--seconds", type=int, default=600, help="for each target (default: 600); 0 only builds")
    parser.add_argument("--jobs", type=int, help="parallel compilers")
    parser.add_argument("--no-build", action="store_true", help="use the program that is already built")
    parser.add_argument("--replay", metavar="PROGRAM", help="only run the seeds through this fuzz_replay")
    options = parser.parse_args()
    if unknown := set(options.targets) - set(SEEDS):
        parser.error(f"unknown target: {', '.join(sorted(unknown))}")
    if options.replay:
        return replay(options.replay)
    if not options.no_build:
        build(options.jobs)
    write_seeds(BUILD / "corpus", INPUT_MAX)
    results = [fuzz(target, options.seconds) for target in options.targets or SEEDS if options.seconds > 0]
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
