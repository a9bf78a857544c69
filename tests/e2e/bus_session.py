"""A small client of the bus that learns the methods from Bus.describe, for tests that cannot afford a `troupe bus` process for each call.

It returns replies as bytes, in which texts can be searched. The offsets are those of Cap'n Proto's rpc.capnp and schema.capnp."""

import collections
import itertools
import struct

from bus_frames import BOOTSTRAP, BUS, frame, word

DESCRIBE, READS = 5, 0xD3A7C01BE5F64921  # a method and an annotation of messages/bus.capnp
ABORT, CALL, RETURN, FINISH = 1, 2, 3, 4  # messages
BOOL, UINT32, TEXT, LIST, STRUCT, INTERFACE, GENERIC = 1, 8, 12, 14, 16, 17, 18  # types of fields
MARKER, BOOKMARK = 1, 3  # deliveries
Method = collections.namedtuple("Method", "route name interface ordinal reads params results")
Field = collections.namedtuple("Field", "name type type_id offset case")
Built = collections.namedtuple("Built", "data pointers", defaults=[()])


class Reader:
    """The structure, list or text that the pointer in word `at` of a segment refers to."""

    def __init__(self, segments, segment=0, at=0):
        pointer, = struct.unpack_from("<Q", segments[segment], at * 8)
        if pointer & 3 == 2:  # to another segment
            assert not pointer & 4, "double-far pointers are not supported"
            segment, at = pointer >> 32, (pointer & 0xFFFFFFFF) >> 3
        offset, self.words, self.pointers = struct.unpack_from("<iHH", segments[segment], at * 8)
        self.segments, self.segment, self.offset, self.start = segments, segment, offset >> 2, at + 1 + (offset >> 2)

    def number(self, form, byte):
        return struct.unpack_from(f"<{form}", self.segments[self.segment], self.start * 8 + byte)[0] if byte < self.words * 8 else 0

    def child(self, index):
        return Reader(self.segments, self.segment, self.start + self.words + index)

    def text(self):
        return self.segments[self.segment][self.start * 8:self.start * 8 + (self.pointers << 13 | self.words >> 3) - 1].decode()

    def structures(self):
        for index in range(Reader(self.segments, self.segment, self.start).offset if self.words else 0):
            item = Reader(self.segments, self.segment, self.start)  # the list's tag has the size of each item
            item.start = self.start + 1 + index * (item.words + item.pointers)
            yield item


def encoded(root):
    """A pointer's value is None, a text, the index of a capability, a Built, or a list of texts or of Built."""
    out = bytearray(8)

    def append(items):
        places = []
        for item in items:
            out.extend(item.data)
            places += [(len(out) + 8 * index, each) for index, each in enumerate(item.pointers)]
            out.extend(bytes(8 * len(item.pointers)))
        for at, each in places:
            place(at, each)

    def place(at, value):
        offset = (len(out) - at - 8) // 8 << 2
        if isinstance(value, int):
            struct.pack_into("<II", out, at, 3, value)
        elif isinstance(value, str):
            struct.pack_into("<II", out, at, offset | 1, len(value.encode()) + 1 << 3 | 2)
            out.extend(value.encode() + bytes(8 - len(value.encode()) % 8))
        elif isinstance(value, Built):
            struct.pack_into("<IHH", out, at, offset, len(value.data) // 8, len(value.pointers))
            append([value])
        elif value and isinstance(value[0], str):
            struct.pack_into("<II", out, at, offset | 1, len(value) << 3 | 6)
            append([Built(b"", value)])
        elif value:
            size = len(value[0].data) // 8, len(value[0].pointers)
            struct.pack_into("<II", out, at, offset | 1, len(value) * sum(size) << 3 | 7)
            out.extend(struct.pack("<IHH", len(value) << 2, *size))
            append(value)
    place(0, root)
    return frame(bytes(out))


class BusSession:
    """A handle is a pair: the ID of its interface, and its number in the session. Raises ConnectionError when the server ends the session."""

    def __init__(self, connection):
        self.connection, self.questions, self.received, self.caught_up, self.event_sinks = connection, itertools.count(1), b"", set(), set()
        connection.sendall(BOOTSTRAP)
        self.root = BUS, next(self._answer().child(1).structures()).number("I", 4)
        described = self._ask(next(self.questions), self.root, DESCRIBE, None)
        self.nodes = {node.number("Q", 0): node for node in described.child(0).child(1).structures()}

    def name_of(self, type_id):
        return self.nodes[type_id].child(0).text().partition(":")[2]

    def interfaces(self):
        return [type_id for type_id, node in self.nodes.items() if node.number("H", 12) == 3]

    def methods(self, interface):
        for ordinal, each in enumerate(self.nodes[interface].child(3).structures()):
            name, reads = each.child(0).text(), any(note.number("Q", 0) == READS for note in each.child(1).structures())
            yield Method(f"{self.name_of(interface)}.{name}", name, interface, ordinal, reads, each.number("Q", 8), each.number("Q", 16))

    def fields(self, type_id):
        return [Field(each.child(0).text(), each.child(2).number("H", 0), each.child(2).number("Q", 8), each.number("I", 4), each.number("H", 2) ^ 0xFFFF)
                for each in self.nodes[type_id].child(3).structures()]

    def call(self, handle, method, arguments):
        """(whether it succeeded, the bytes of its reply and streams, the handles in the reply). Events are read until their stream has caught up."""
        self.received, question = b"", next(self.questions)
        if any(field.type == INTERFACE and self.name_of(field.type_id) == "EventSink" for field in self.fields(method.params)):
            self.event_sinks.add(question)
        payload = self._ask(question, (method.interface, handle[1]), method.ordinal, self._build(method.params, arguments))
        if not payload:
            return False, self.received, []
        while question in self.event_sinks - self.caught_up:
            self._receive()
        numbers = [each.number("I", 4) for each in payload.child(1).structures()]
        handles = [(field.type_id, numbers[payload.child(0).child(field.offset).words]) for field in self.fields(method.results) if numbers and field.type in (INTERFACE, GENERIC)]
        return True, self.received, handles

    def _build(self, type_id, values):
        node, fields = self.nodes[type_id], {field.name: field for field in self.fields(type_id)}
        data, pointers = bytearray(8 * node.number("H", 14)), [None] * node.number("H", 24)
        for name, value in ({name: 0 for name, field in fields.items() if field.type == INTERFACE} | values).items():
            field = fields[name]
            if field.case != 0xFFFF:
                struct.pack_into("<H", data, 2 * node.number("I", 32), field.case)
            if field.type == BOOL:
                data[field.offset // 8] |= value << field.offset % 8
            elif field.type == UINT32:
                struct.pack_into("<I", data, 4 * field.offset, value)
            elif value is not None:
                assert field.type in (TEXT, LIST, STRUCT, INTERFACE), f"the type of {name} is not supported"
                pointers[field.offset] = self._build(field.type_id, value) if field.type == STRUCT else value
        return Built(data, pointers)

    def _send(self, kind, data, *pointers):
        self.connection.sendall(encoded(Built(word(kind), [Built(data, pointers)])))

    def _ask(self, question, handle, ordinal, params):
        """Each call offers one capability for its streams, which has the number of the question."""
        offered = Built(struct.pack("<HBxI", 1, 0, question), [None])
        self._send(CALL, struct.pack("<IH2xQ8x", question, ordinal, handle[0]), Built(word(handle[1]), [None]), Built(b"", [params, [offered]]), None)
        payload = self._answer()
        self._send(FINISH, word(1 << 32 | question))  # the bit keeps the handles
        return payload

    def _answer(self):
        """The payload of the next reply, or None for an error."""
        while not (answer := self._receive()):
            pass
        return answer.child(0) if answer.number("H", 6) == 0 else None

    def _take(self, count):
        data = b""
        while len(data) < count:
            if not (more := self.connection.recv(count - len(data))):
                raise ConnectionError("the server has closed the session")
            data += more
        return data

    def _receive(self):
        """Reads one message, and returns it if it is a reply. Acknowledges the calls of streams."""
        count = struct.unpack("<I", self._take(4))[0] + 1
        segments = [self._take(8 * size) for size in struct.unpack_from(f"<{count}I", self._take(4 * (count | 1)))]
        self.received += b"".join(segments)
        kind, body = Reader(segments).number("H", 0), Reader(segments).child(0)
        if kind == ABORT:
            raise ConnectionError(body.child(0).text())
        if kind == CALL:
            sink, has_ended = body.child(0).number("I", 0), body.number("H", 4) == 1
            if sink in self.event_sinks and (has_ended or any(each.number("H", 0) in (MARKER, BOOKMARK) for each in body.child(1).child(0).child(0).structures())):
                self.caught_up.add(sink)
            self._send(RETURN, word(body.number("I", 0)) + word(0), Built(b"", [None, None]))
        return body if kind == RETURN else None
