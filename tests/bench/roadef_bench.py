"""The rebalancer's solver on the ROADEF/EURO 2012 challenge (machine reassignment). Prints one JSON object.

    ROADEF_DATA=DIRECTORY [ROADEF_SECONDS=10] [ROADEF_SEED=1] roadef_bench.py

The directory and those below it hold the challenge's files model_NAME.txt and assignment_NAME.txt, which have no licence that
lets this repository include them. The seconds are CPU time. Each solution is checked here, with no code of the solver.
gap = (cost - reference) / cost at the start. The reference is the best result of the qualification for set A, and else a lower bound."""

import json
import os
import pathlib
import statistics
import subprocess
from collections import Counter, defaultdict

QUALIFICATION = {"a1_1": 44306501, "a1_2": 777532896, "a1_3": 583005717, "a1_4": 252728589, "a1_5": 727578309,
                 "a2_1": 198, "a2_2": 816523983, "a2_3": 1306868761, "a2_4": 1681353943, "a2_5": 336170182}


class Model:
    def __init__(self, path: pathlib.Path, start: list[int]) -> None:
        numbers = map(int, path.read_text().split())

        def one() -> int:
            return next(numbers)

        def many(count: int) -> list[int]:
            return [one() for _ in range(count)]

        self.start = start
        self.transient, self.load_weights = zip(*(many(2) for _ in range(one())))
        width, machines = len(self.transient), one()
        self.neighborhood, self.location, self.capacity, self.safety, self.machine_move_cost = zip(
            *((one(), one(), many(width), many(width), many(machines)) for _ in range(machines)))
        self.spread, self.dependencies = zip(*((one(), many(one())) for _ in range(one())))
        self.service, self.requirement, self.process_move_cost = zip(*((one(), many(width), one()) for _ in range(one())))
        self.balances = [many(4) for _ in range(one())]
        self.move_weights = many(3)

    def usage(self, solution: list[int]) -> list[list[int]]:
        used = [[0] * len(self.transient) for _ in self.capacity]
        for needs, machine in zip(self.requirement, solution):
            used[machine] = [a + b for a, b in zip(used[machine], needs)]
        return used

    def check(self, solution: list[int]) -> None:
        assert len(solution) == len(self.start) and all(0 <= machine < len(self.capacity) for machine in solution)
        held, machines_of = self.usage(solution), defaultdict(list)
        for process, (old, new) in enumerate(zip(self.start, solution)):
            machines_of[self.service[process]].append(new)
            if old != new:
                held[old] = [a + b * transient for a, b, transient in zip(held[old], self.requirement[process], self.transient)]
        assert all(a <= b for used, limits in zip(held, self.capacity) for a, b in zip(used, limits)), "capacity or transient usage"
        neighborhoods = [{self.neighborhood[machine] for machine in machines_of[service]} for service in range(len(self.spread))]
        for service, machines in machines_of.items():
            assert len(set(machines)) == len(machines), "conflict"
            assert len({self.location[machine] for machine in machines}) >= self.spread[service], "spread"
            assert all(neighborhoods[service] <= neighborhoods[other] for other in self.dependencies[service]), "dependency"

    def machine_cost(self, used: list[int], capacity: list[int], safety: list[int]) -> int:
        free = [a - b for a, b in zip(capacity, used)]
        return (sum(weight * max(0, a - b) for weight, a, b in zip(self.load_weights, used, safety))
                + sum(weight * max(0, target * free[first] - free[second]) for first, second, target, weight in self.balances))

    def cost(self, solution: list[int]) -> int:
        moved = [process for process, machine in enumerate(solution) if machine != self.start[process]]
        moves = (sum(self.process_move_cost[process] for process in moved),
                 max(Counter(self.service[process] for process in moved).values(), default=0),
                 sum(self.machine_move_cost[old][new] for old, new in zip(self.start, solution)))
        return (sum(map(self.machine_cost, self.usage(solution), self.capacity, self.safety))
                + sum(weight * cost for weight, cost in zip(self.move_weights, moves)))

    def lower_bound(self) -> int:
        """The cost of one machine that is the sum of all."""
        return self.machine_cost(*([sum(column) for column in zip(*rows)] for rows in (self.requirement, self.capacity, self.safety)))


def solve(name: str, path: pathlib.Path) -> dict[str, float]:
    assignment = path.with_name(f"assignment_{name}.txt")
    model = Model(path, list(map(int, assignment.read_text().split())))
    program = pathlib.Path(os.environ["TROUPE_BIN"], "bench_roadef")
    claimed, *solution = map(int, subprocess.check_output(
        [program, path, assignment, os.environ.get("ROADEF_SECONDS", "10"), os.environ.get("ROADEF_SEED", "1")]).split())
    model.check(solution)
    cost, start = model.cost(solution), model.cost(model.start)
    assert cost == claimed, (name, cost, claimed)
    return {"processes": len(solution), "start": start, "cost": cost, "moved": sum(a != b for a, b in zip(solution, model.start)),
            "gap_percent": round(100 * (cost - (QUALIFICATION.get(name) or model.lower_bound())) / start, 2)}


def main() -> dict[str, object]:
    if "ROADEF_DATA" not in os.environ:
        return {"skipped": "ROADEF_DATA is not set"}
    paths = {path.stem.removeprefix("model_"): path for path in sorted(pathlib.Path(os.environ["ROADEF_DATA"]).rglob("model_*.txt"))}
    assert paths, "ROADEF_DATA has no files model_NAME.txt"
    results = {name: solve(name, path) for name, path in paths.items()}
    means = {letter: round(statistics.mean(one["gap_percent"] for name, one in results.items() if name[0] == letter), 2)
             for letter in sorted({name[0] for name in results})}
    return {**results, "mean_gap_percent": means}


if __name__ == "__main__":
    print(json.dumps(main(), indent=1))
