"""Sends every reading request and dry run of the REST API and of the bus, and yields the replies as text.

The routes come from openapi.json and the methods from the daemon. `names` maps a collection, such as "networks", to the names to try
in it. Any other collection gets USUAL_NAME."""

import collections
import http.client
import itertools
import json

from event_stream import EventStream, Refused
from identities import context_of
from openapi_test import DOCUMENT, resolved
from troupe_e2e import COMMAND_SECONDS

USUAL_NAME = "one"
Reply = collections.namedtuple("Reply", "route request succeeded text")


def routes(*methods):
    """(method, path, names of the query parameters), without websockets."""
    for path, item in DOCUMENT["paths"].items():
        for method in methods:
            if (operation := item.get(method.lower())) and "101" not in operation["responses"]:
                yield method, path, {each["name"] for each in map(resolved, operation.get("parameters", [])) if each["in"] == "query"}


def urls_of(path, names):
    segments = path.split("/")
    choices = [names.get(before, [USUAL_NAME]) if "{" in segment else [segment] for before, segment in zip(["", *segments], segments)]
    return ["/".join(each) for each in itertools.product(*choices)]


class TlsEventStream(EventStream):
    def __init__(self, connection, query):
        self.socket, self.buffer = connection, bytearray()
        self._shake_hands(f"/1.0/events?{query}")


class RestWalk:
    def __init__(self, port, identity, names):
        self.connection = http.client.HTTPSConnection("127.0.0.1", port, context=context_of(identity), timeout=COMMAND_SECONDS)
        self.names = names

    def close(self):
        self.connection.close()

    def send(self, method, path, url, body=None):
        sent = b"" if body is None else json.dumps(body).encode()
        self.connection.request(method, url, sent or None)
        reply = self.connection.getresponse()
        return Reply(f"{method} {path}", f"{method} {url} {sent.decode()}", reply.status < 400, f"{reply.status} {reply.getheaders()} {reply.read().decode('latin-1')}")

    def read(self, project, values, fixed):
        """Tries each of the `values` of a parameter alone. The `fixed` ones are in every request whose route has them."""
        for method, path, parameters in routes("GET"):
            always = "".join(f"&{name}={value}" for name, value in fixed.items() if name in parameters)
            queries = [f"project={project}", *(f"project={project}&recursion={depth}" for depth in (1, 2) if "recursion" in parameters)]
            scopes = [f"project={project}"]
            if "all-projects" in parameters:
                scopes += ["all-projects=true"]
                queries += ["all-projects=true", "all-projects=true&recursion=2", f"all-projects=true&recursion=1&project={project}"]
            queries += [f"{scope}&recursion=2&{name}={value}" for scope in scopes for name in sorted(parameters) for value in values.get(name, [])]
            for url, query in itertools.product(urls_of(path, self.names), queries):
                yield self.send(method, path, f"{url}?{query}{always}")

    def plan(self, project, bodies):
        """`bodies` has those of a method, and further ones of a route.

        A request that is denied without a body is not repeated with one: the server would not read it, and close the connection."""
        for method, path, parameters in routes("POST", "PUT", "PATCH", "DELETE"):
            for url in urls_of(path, self.names) if "plan" in parameters else []:
                request = method, path, f"{url}?plan=true&project={project}"
                yield (reply := self.send(*request))
                if not reply.text.startswith(("403", "404")):
                    yield from (self.send(*request, body) for body in bodies.get(method, []) + bodies.get(f"{method} {path}", []))

    def follow(self, query):
        """The frames of an event stream, until it has caught up."""
        frames = []
        self.connection.connect()
        try:
            for frame in TlsEventStream(self.connection.sock, query):
                frames.append(frame)
                if frame["type"] in ("bookmark", "marker"):
                    break
        except Refused as refusal:
            return Reply("GET /1.0/events", query, False, str(refusal))
        finally:
            self.close()
        return Reply("GET /1.0/events", query, bool(frames) and frames[-1]["type"] != "error", json.dumps(frames))


def walk_bus(session, arguments, handle, prefix="", above=()):
    """Calls the reading methods of a handle and of all handles below it, and the other methods that `arguments` names.

    `arguments` maps "Interface.method" to a list of parameters. Any other method gets USUAL_NAME, if it takes a name."""
    above = (*above, handle[0])
    common = next(each for each in session.interfaces() if session.name_of(each) == "Handle")
    for method in (*session.methods(handle[0]), *session.methods(common)):
        usual = {field.name: USUAL_NAME for field in session.fields(method.params) if field.name in ("name", "backup")}
        for values in arguments.get(method.route, [usual] if method.reads else []):
            request = f"{prefix}{method.name}({json.dumps(values)[1:-1]})"
            succeeded, received, handles = session.call(handle, method, values)
            yield Reply(method.route, request, succeeded, received.decode("latin-1"))
            for each in handles:
                if each[0] not in above:
                    yield from walk_bus(session, arguments, each, request + ".", above)
