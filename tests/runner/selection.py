"""Which suites a run has. The choice depends on the sources only, never on the machine or the elapsed time."""

import dataclasses

from suites import Suite

CI_SLOTS = 4  # suites that run at once on CI's two cores
CI_BUDGET_SECONDS = 240  # for the suites that follow from the changed files, by their estimates


def without_parts(suites: list[Suite]) -> list[Suite]:
    """A whole suite replaces its part, also as the test of the part's feature."""
    names, features = {suite.name for suite in suites}, {suite.part_of: suite.feature for suite in suites}
    return [dataclasses.replace(suite, feature=features.get(suite.name, suite.feature)) for suite in suites if suite.part_of not in names]


def for_ci(suites: list[Suite], changed: list[str]) -> tuple[list[Suite], dict[str, list[Suite]]]:
    """Returns the suites to run, and the others by the reason why they do not. `changed`: paths, the latest change first."""
    def latest_change(suite: Suite) -> int:
        return next((index for index, path in enumerate(changed) if path.startswith(suite.covers)), len(changed))

    chosen = [suite for suite in suites if suite.level == "basic" or suite.feature]
    unaffected: list[Suite] = []
    too_long: list[Suite] = []
    budget: float = CI_BUDGET_SECONDS
    for suite in sorted(set(suites) - set(chosen), key=lambda suite: (latest_change(suite), suite.seconds, suite.name)):
        cost = suite.seconds / (1 if suite.runs_alone else CI_SLOTS)
        if latest_change(suite) == len(changed):
            unaffected.append(suite)
        elif 0 < cost <= budget:
            chosen.append(suite)
            budget -= cost
        else:
            too_long.append(suite)
    return without_parts(chosen), {"they cover no changed file": unaffected, "they exceed the budget, although they cover changed files": too_long}
