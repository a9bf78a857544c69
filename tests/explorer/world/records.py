"""The records that guests write; guest/store.hpp describes their form."""

import dataclasses
import re

RECORD = re.compile(rb"([0-9a-f]{8}\.[0-9a-f]{4}) (\d{8}) ([e-])\n")
RECORD_BYTES = 25


@dataclasses.dataclass(frozen=True)
class Log:
    """A log, as the number of the last record of each of its segments, in their order."""

    ends: tuple[tuple[str, int], ...] = ()
    is_in_edit: bool = False  # its tree can have a part of an edit
    damage: str = ""

    @staticmethod
    def parse(content):
        """A part of a record at the end is what a crash leaves, and is ignored."""
        ends, kind = {}, b"-"
        for offset in range(0, len(content) - RECORD_BYTES + 1, RECORD_BYTES):
            record = RECORD.fullmatch(content, offset, offset + RECORD_BYTES)
            if not record:
                return Log(tuple(ends.items()), True, f"has no record at byte {offset}")
            segment, number, kind = record[1].decode(), int(record[2]), record[3]
            if segment in ends and (number != ends[segment] + 1 or segment != next(reversed(ends))):
                return Log(tuple(ends.items()), True, f"goes from record {ends[segment]} to {number}")
            ends[segment] = number
        return Log(tuple(ends.items()), kind == b"e")

    @property
    def last(self):
        """The segment and the number of the last record."""
        return self.ends[-1] if self.ends else (None, 0)

    def has(self, segment, number):
        return dict(self.ends).get(segment, -1) >= number

    def lacks_of(self, other):
        """The segments of the other log that this one does not have in full."""
        return [segment for segment, number in other.ends if not self.has(segment, number)]

    def up_to(self, synced):
        """The part that was synced when `synced` had the last number of each segment."""
        return Log(tuple((segment, min(number, synced[segment])) for segment, number in self.ends if segment in synced))


def tear_between(log, table):
    """Why these two files are not of one instant, or None."""
    records = [log[offset:offset + RECORD_BYTES] for offset in range(0, len(log), RECORD_BYTES)]
    if table in [b"", *records][-2:]:
        return None
    if table in records:
        return "the table is behind the log"
    return "the table is ahead of the log" if RECORD.fullmatch(table) else "the table has no record"


def run_of(segment):
    return segment.partition(".")[0]
