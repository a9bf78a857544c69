"""Troupe's rebalancer beside Ganeti's hbal (Debian's ganeti-htools), on the same clusters and with the same budget of moves.

The clusters are random, with shared storage, and a fifth of their members is new and empty. Each result is rated twice: by the
standard deviations of the members' memory and CPU use, and by hbal's own score. Prints one JSON object."""

import json
import os
import pathlib
import random
import re
import resource
import statistics
import subprocess
import tempfile

MEMORY, CPUS = 262144, 64
CASES = ((5, 5), (10, 5), (10, 20), (20, 20))  # members, moves
POLICY = "128,1,0,0,0,0|128,1,0,0,0,0;262144,64,1048576,16,8,12|diskless,ext|16.0|32.0"

Instance = tuple[int, int]  # memory in MiB, thousandths of a CPU


def random_cluster(members: int) -> tuple[list[Instance], list[int]]:
    dice = random.Random(members)
    instances, hosts = [], []
    for host in range(members - members // 5):
        free = MEMORY * dice.uniform(0.4, 0.85)
        while (memory := 1024 << dice.randrange(5)) <= free:
            free -= memory
            instances.append((memory, int(memory / 4 * dice.uniform(0.1, 1.5))))
            hosts.append(host)
    return instances, hosts


def sums(members: int, instances: list[Instance], hosts: list[int], field: int) -> list[int]:
    return [sum(one[field] for one, at in zip(instances, hosts) if at == host) for host in range(members)]


def run(*argv: object, stdin: str = "") -> tuple[str, float]:
    """The output, and the CPU time."""
    before = sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])
    out = subprocess.run(list(map(str, argv)), input=stdin, stdout=subprocess.PIPE, text=True, check=True).stdout
    return out, sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]) - before


def hbal(members: int, instances: list[Instance], hosts: list[int], moves: int) -> tuple[str, float]:
    nodes = [f"n{host}|{MEMORY}|0|{MEMORY - used}|1000|1000|{CPUS}|{'N' if host else 'M'}|id|1"
             for host, used in enumerate(sums(members, instances, hosts, 0))]
    guests = [f"i{number}|{memory}|0|{max(1, memory // 4096)}|running|Y|n{host}||ext||1"
              for number, ((memory, _), host) in enumerate(zip(instances, hosts))]
    with tempfile.TemporaryDirectory() as scratch:
        data, load = pathlib.Path(scratch, "data"), pathlib.Path(scratch, "load")
        data.write_text("\n".join(["all|id|preferred||", "", *nodes, "", *guests, "", "", f"|{POLICY}", f"all|{POLICY}", ""]))
        # Its loads are weights. On this scale, the CPU load counts as a share of a member, as its memory does.
        load.write_text("".join(f"i{number} {cpu / 1000 / CPUS:.6f} 0 0 0\n" for number, (_, cpu) in enumerate(instances)))
        return run("hbal", "-t", data, "-U", load, "-l", moves, "-e", "0", "-g", "0")


def rate(members: int, instances: list[Instance], start: list[int], moves: list[tuple[int, int]]) -> dict[str, float]:
    hosts = list(start)
    for instance, host in moves:
        hosts[instance] = host
        assert sums(members, instances, hosts, 0)[host] <= MEMORY, "a step does not fit"
    score = re.search(r"Initial score: ([\d.]+)", hbal(members, instances, hosts, 0)[0])
    return {"moves": len(moves), "hbal_score": round(float(score[1]), 3),
            "memory_deviation": round(100 * statistics.pstdev(sums(members, instances, hosts, 0)) / MEMORY, 2),
            "cpu_deviation": round(statistics.pstdev(sums(members, instances, hosts, 1)) / CPUS / 10, 2)}


def compare(members: int, budget: int) -> dict[str, object]:
    instances, hosts = random_cluster(members)
    problem = [budget, members, *[MEMORY, CPUS] * members, *(word for one, host in zip(instances, hosts) for word in (host, *one))]
    ours, our_seconds = run(pathlib.Path(os.environ["TROUPE_BIN"], "bench_rebalance"), stdin=" ".join(map(str, problem)))
    theirs, their_seconds = hbal(members, instances, hosts, budget)
    result = {"instances": len(instances), "start": rate(members, instances, hosts, [])}
    for name, found, seconds in (("troupe", re.findall(r"(\d+) (\d+)", ours), our_seconds),
                                 ("hbal", re.findall(r"\d+\. i(\d+) +n\d+ +=> n(\d+)", theirs), their_seconds)):
        assert 0 < len(found) <= budget, (name, found)
        result[name] = rate(members, instances, hosts, [(int(a), int(b)) for a, b in found]) | {"cpu_s": round(seconds, 2)}
    return result


if __name__ == "__main__":
    print(json.dumps({f"{members} members, {budget} moves": compare(members, budget) for members, budget in CASES}, indent=1))
