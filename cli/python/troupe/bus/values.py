"""Converts between the structs of the schemas and plain dicts with keys in snake case."""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any

from .schema import annotations_of, name_of, snake_case

JSON_NAME, JSON_MAP, JSON_RAW, JSON_NULLABLE = 0xB34808EE25572C5F, 0xD2512D75E917EEAA, 0xF7E2B823FA8FD371, 0xDCB4A01D38DC3DDA
WITH_SCHEMA = {"struct", "enum", "list", "interface"}

Convert = Callable[[Any], Any]  # of a capability


@dataclass(frozen=True)
class Type:
    kind: str  # as in schema.capnp, or "map" or "json"
    schema: Any = None  # of a map: that of its entries
    element: Type | None = None


@dataclass(frozen=True)
class Field:
    name: str  # in the schema
    type: Type
    is_nullable: bool


def _type_of(node: Any, get_schema: Callable[[], Any]) -> Type:
    kind = str(node.which())
    if kind == "anyPointer" and node.anyPointer.which() == "parameter":  # that of Handle(Same)
        return Type("interface")
    schema = get_schema() if kind in WITH_SCHEMA else None
    return Type(kind, schema, _type_of(node.list.elementType, lambda: schema.elementType) if kind == "list" else None)


def _field_of(field: Any) -> Field:
    node, marks = field.proto, annotations_of(field.proto)
    type = Type("struct", field.schema) if node.which() == "group" else _type_of(node.slot.type, lambda: field.schema)
    if JSON_RAW in marks:
        type = Type("json")
    elif type.element and type.element.kind == "struct" and (JSON_MAP in marks or name_of(type.element.schema) == "KeyValue"):
        type = Type("map", type.element.schema)
    return Field(node.name, type, JSON_NULLABLE in marks or type.kind == "interface")


_fields: dict[int, dict[str, Field]] = {}


def fields_of(struct: Any) -> dict[str, Field]:
    id = struct.node.id
    if id not in _fields:
        _fields[id] = {snake_case(field.proto.name): _field_of(field) for field in struct.fields_list}
    return _fields[id]


def _enumerants(enum: Any) -> list[str]:
    marked = ((one.name, annotations_of(one)) for one in enum.node.enum.enumerants)
    return [marks[JSON_NAME].text if JSON_NAME in marks else name for name, marks in marked]


def encode(struct: Any, values: Mapping[str, Any], convert: Convert) -> dict[str, Any]:
    """Returns the argument for pycapnp's `from_dict`. None leaves a field unset, and selects a Void member of a union."""
    fields = fields_of(struct)
    if unknown := values.keys() - fields.keys():
        raise TypeError(f'{name_of(struct)} has no field "{min(unknown)}"; its fields are: {", ".join(fields)}')
    given = ((fields[name], value) for name, value in values.items())
    return {field.name: _encode(field.type, value, convert) for field, value in given if value is not None or field.type.kind == "void"}


def _encode(type: Type, value: Any, convert: Convert) -> Any:
    match type:
        case Type("struct" | "map") if not isinstance(value, Mapping):
            raise TypeError(f"Expected a dict instead of {value!r}")
        case Type("list") if isinstance(value, (str, bytes, Mapping)):
            raise TypeError(f"Expected a list instead of {value!r}")
        case Type("enum") if value not in _enumerants(type.schema):
            raise ValueError(f"Expected one of {', '.join(_enumerants(type.schema))} instead of {value!r}")
        case Type("struct"):
            return encode(type.schema, value, convert)
        case Type("map"):
            return [encode(type.schema, dict(zip(fields_of(type.schema), entry)), convert) for entry in value.items()]
        case Type("list") if type.element:
            return [_encode(type.element, one, convert) for one in value]
        case Type("enum"):
            return _enumerants(type.schema).index(value)
        case Type("json"):
            return json.dumps(value)
        case Type("interface"):
            return convert(value)
    return value


def decode(reader: Any, convert: Convert = lambda capability: capability) -> dict[str, Any]:
    """Of a union, the result has only the member that is set."""
    struct = reader.schema
    unset = set(struct.union_fields) - {str(reader.which())} if struct.union_fields else ()
    return {name: None if field.is_nullable and not reader._has(field.name) else _decode(field.type, reader._get(field.name), convert)
            for name, field in fields_of(struct).items() if field.name not in unset}


def _decode(type: Type, value: Any, convert: Convert) -> Any:
    match type.kind:
        case "struct":
            return decode(value, convert)
        case "map":
            return {key: item for key, item in (decode(entry, convert).values() for entry in value)}
        case "list" if type.element:
            return [_decode(type.element, one, convert) for one in value]
        case "enum":
            return dict(enumerate(_enumerants(type.schema))).get(value.raw, value.raw)  # a newer daemon can have more
        case "json":
            return json.loads(value) if value else None
        case "data":
            return bytes(value)
        case "interface":
            return convert(value)
    return value
