"""The schemas that the package ships, and what their annotations say about methods."""

from __future__ import annotations

import keyword
import pathlib
import re
from dataclasses import dataclass
from typing import Any

import capnp

READS = 0xD3A7C01BE5F64921
SCHEMAS = pathlib.Path(__file__).resolve().parents[1] / "schemas"
BUS = capnp.SchemaParser().load(str(SCHEMAS.resolve() / "bus.capnp"), imports=[str(pathlib.Path(capnp.__file__).parents[1])])


@dataclass(frozen=True)
class Method:
    name: str  # in the schema
    parameters: Any
    results: Any
    reads: bool

    @property
    def navigates(self) -> bool:
        """Whether it has no effect but to return another handle."""
        fields = self.results.fields_list
        returns_handle = len(fields) == 1 and fields[0].proto.slot.type.which() == "interface" and bool(fields[0].schema.superclasses)
        return self.name == "bind" or (self.reads and returns_handle)


def snake_case(name: str) -> str:
    return re.sub(r"[A-Z]", r"_\g<0>", name).lower()


def annotations_of(node: Any) -> dict[int, Any]:
    return {one.id: one.value for one in node.annotations}


def name_of(schema: Any) -> str:
    return str(schema.node.displayName).partition(":")[2].removesuffix("$Params")


_methods: dict[int, dict[str, Method]] = {}


def methods_of(interface: Any) -> dict[str, Method]:
    """Returns its own and its inherited methods, by their names in Python."""
    id = interface.node.id
    if id not in _methods:
        _methods[id] = {}
        for owner in (*interface.superclasses, interface):
            for node in owner.node.interface.methods:
                types, name = owner.methods[node.name], snake_case(node.name) + "_" * keyword.iskeyword(node.name)
                _methods[id][name] = Method(node.name, types.param_type, types.result_type, READS in annotations_of(node))
    return _methods[id]
