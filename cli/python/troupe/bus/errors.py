"""One exception for each error code of messages/error.hpp, in the order of their numbers."""

from ..errors import Error


class Fault(Error):
    """An error that the daemon has returned. `name` is its code on the bus, and `code` the status that REST has for it."""

    name, status = "", 500

    def __init__(self, message: str) -> None:
        super().__init__(message, self.status)


class Invalid(Fault):
    name, status = "invalid", 400


class NotFound(Fault):
    name, status = "not_found", 404


class AlreadyExists(Fault):
    name, status = "already_exists", 409


class WrongState(Fault):
    name, status = "wrong_state", 400


class Busy(Fault):
    name, status = "busy", 409


class InUse(Fault):
    name, status = "in_use", 400


class Forbidden(Fault):
    name, status = "forbidden", 403


class Unsupported(Fault):
    name, status = "unsupported", 400


class Precondition(Fault):
    name, status = "precondition", 412


class TooLarge(Fault):
    name, status = "too_large", 413


class Cancelled(Fault):
    name, status = "cancelled", 400


class TimedOut(Fault):
    name, status = "timed_out", 500


class BackendFailed(Fault):
    name, status = "backend_failed", 500


class Corrupt(Fault):
    name, status = "corrupt", 500


class NewerFormat(Fault):
    name, status = "newer_format", 500


class Internal(Fault):
    name, status = "internal", 500


class Unavailable(Fault):
    name, status = "unavailable", 503


BY_NUMBER = dict(enumerate(Fault.__subclasses__(), 1))
BY_NAME = {fault.name: fault for fault in BY_NUMBER.values()}


def fault_of(text: str, default: type[Fault] = Fault) -> Fault:
    """Parses "CODE: message". `default` is for a text without a known code."""
    text = text.replace("remote exception: ", "")
    name, _, message = text.partition(": ")
    return BY_NAME[name](message) if name in BY_NAME else default(text)
