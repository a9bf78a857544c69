"""Gives the cursors and deliveries of the bus the form that they have in the REST API."""

from __future__ import annotations

import contextlib
import json
import re
from datetime import datetime, timedelta, timezone
from typing import Any
from urllib.parse import quote

from ..channel import Frame
from ..event_types import JSON_FIELDS
from .errors import Invalid
from .values import decode

EPOCH = datetime.fromtimestamp(0, timezone.utc)


def parse_cursor(text: str) -> dict[str, Any]:
    parts = re.fullmatch(r"(\d+):(.*?)(?:@([^@]*))?:(\d+)", text)
    if not parts:
        raise Invalid(f'"{text}" is neither a cursor EPOCH:MEMBER:SEQ nor "beginning"')
    return {"epoch": int(parts[1]), "member": parts[2], "position": parts[3] or "", "seq": int(parts[4])}


def _cursor_text(at: Any) -> str:
    return f"{at.epoch}:{at.member}{'@' if at.position else ''}{at.position}:{at.seq}"


def _context_value(action: str, entry: Any) -> Any:
    if (action, entry.key) in JSON_FIELDS:
        with contextlib.suppress(ValueError):  # the log can have plain text from an earlier release
            return json.loads(entry.value)
    return entry.value


def _shown_url(source: str) -> str:
    path, separator, project = source.partition("?project=")
    return quote(path, safe="/:@!$&'()*+,;=") + separator + project


def _change(change: Any) -> dict[str, Any]:
    return {name: value for name, value in decode(change).items() if value or name in ("path", "old", "new")}


def _lifecycle(event: Any, with_changes: bool) -> dict[str, Any]:
    metadata: dict[str, Any] = {"action": event.action, "source": _shown_url(event.source)}
    if context := {entry.key: _context_value(event.action, entry) for entry in event.context}:
        metadata["context"] = context
    if event._has("requestor"):
        who = event.requestor
        metadata["requestor"] = {"username": who.username, "protocol": str(who.protocol), "address": who.address}
    if with_changes and len(event.changes):
        metadata["changes"] = [_change(one) for one in event.changes]
    return metadata


def _identity(event: Any) -> Frame:
    return {"project": event.project, "resource_id": event.resourceId, "resource_version": event.resourceVersion}


def _event(event: Any, with_changes: bool) -> Frame:
    frame = _identity(event) | {"type": str(event.type), "timestamp": (EPOCH + timedelta(microseconds=event.time // 1000)).isoformat()}
    frame |= {"location": event.location, "origin": f"{event.origin}:{event.number}"} if event.origin else {"location": event.member}
    if frame["type"] == "lifecycle":
        return frame | {"metadata": _lifecycle(event, with_changes), "operation": event.operation}
    return frame | {"metadata": json.loads(event.metadata)}


def _resource(event: Any) -> Frame:
    return _identity(event) | {"kind": event.kind, "name": event.entity, "url": event.source, "metadata": json.loads(event.metadata or "null")}


def frame_of(delivery: Any, with_changes: bool) -> Frame:
    type = str(delivery.which())
    if type in ("snapshot", "changed", "removed"):
        return {"type": type} | _resource(getattr(delivery, type))
    frame = {"type": type, "cursor": _cursor_text(delivery.at), "attempt": delivery.attempt or 1}
    if type == "gap":
        frame |= decode(delivery.gap)
    elif type == "event":
        frame |= _event(delivery.event, with_changes)
        if not delivery.event.seq:  # a log line
            del frame["cursor"]
    return frame
