"""What can go wrong."""


class Error(Exception):
    """What the daemon refused, in its own words. `code` is HTTP's: 404 for what is not there."""

    def __init__(self, message: str, code: int = 0) -> None:
        super().__init__(message)
        self.code = code


class Gone(Error):
    """There is no daemon, or it has gone in the middle of a call."""


class Interrupted(Error):
    """The daemon has ended a subscription, and asks the client to subscribe again."""


class Gap(Error):
    """These events are not kept any more; `client.events(since=gap.cursor)` goes on after them. `first` is 0 if the cursor was
    of another event log: then nobody knows how many there were."""

    def __init__(self, first: int, last: int, cursor: str) -> None:
        what = f"The events {first} to {last} are not kept any more" if first else "The cursor belongs to another event log"
        super().__init__(what, 410)
        self.first, self.last, self.cursor = first, last, cursor
