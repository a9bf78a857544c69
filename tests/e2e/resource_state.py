"""Support for the tests of apply and revert."""


def state_of(daemon):
    """All resources that a document can name, without what the server keeps for itself."""
    document = daemon.get("/1.0/apply/export?all-projects=true")
    return {kind: sorted(entries, key=lambda one: (one.get("project", ""), one.get("name", ""))) for kind, entries in document.items()}


def must(daemon, method, path, body=None):
    status, error = daemon.outcome(method, path, body)
    assert status in (200, 201), f"{method} {path}: {error}"
