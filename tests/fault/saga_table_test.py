"""The manual's table of sagas agrees with the daemon, for each request of saga_kill_test.py."""

import fnmatch
import pathlib
import re
import unittest
import uuid

import saga_kill_test

PAGE = pathlib.Path(__file__).resolve().parents[2] / "docs/reference/operations.md"


def rows_of_manual():
    """By the pattern of a kind: whether it counts bytes, can be cancelled, and takes a key. "Sometimes" is None."""
    table = PAGE.read_text().split("## Sagas")[1].split("\n## ")[0]
    out = {}
    for line in re.findall(r"^\| `.*", table, re.MULTILINE)[1:]:
        kinds, counts, cancel, key = (cell.strip() for cell in line.split("|")[1:-1])
        answers = {"yes": True, "no": False}
        out |= dict.fromkeys(re.findall("`(.*?)`", kinds), ("bytes" in counts, answers.get(cancel), answers.get(key)))
    return out


class SagaTable(saga_kill_test.SagaKillTest):
    test_every_saga_survives_a_kill_at_each_point = None

    def row_of(self, kind):
        """The first row that matches."""
        found = [row for pattern, row in rows_of_manual().items() if fnmatch.fnmatch(kind, pattern)]
        self.assertTrue(found, f"the manual lacks {kind}")
        return found[0]

    def observe(self, kind, case):
        may_cancel = self.plan_of(case).get("may_cancel", False)
        before = set(self.operations_of(kind))
        headers = {**case.headers, "Idempotency-Key": uuid.uuid4().hex}
        status, problem = self.daemon.outcome(case.method, case.path, case.body, headers)
        takes_key = "Idempotency-Key" not in problem
        if takes_key:
            self.assertIn(status, (200, 201), problem)
        self.must(case.method, case.path, case.body, headers if takes_key else case.headers)
        fresh = [one for id, one in self.operations_of(kind).items() if id not in before]
        self.assertEqual((len(fresh), bool(case.there())), (1, True))
        return any(step.get("unit") == "bytes" for step in fresh[0]["steps"]), may_cancel, takes_key

    def test_the_table_has_the_kinds_of_the_daemon(self):
        kinds = self.daemon.get("/internal/faults")["sagas"]
        for kind in kinds:
            self.row_of(kind)
        self.assertEqual([pattern for pattern in rows_of_manual() if not fnmatch.filter(kinds, pattern)], [])

    def test_each_request_behaves_as_its_row_says(self):
        for kind, cases in self.CASES.items():
            counts_bytes, *promised = self.row_of(kind)
            with self.subTest(kind):
                counted, *seen = zip(*(self.observe(kind, getattr(self, case)()) for case in cases))
                self.assertTrue(counts_bytes or not any(counted), "it counts bytes")
                for column, wanted, found in zip(("cancel", "key"), promised, seen):
                    self.assertEqual(set(found), set(found) if wanted is None else {wanted}, column)
            self.clear()


if __name__ == "__main__":
    unittest.main(verbosity=2)
