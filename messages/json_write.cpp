#include "messages/json.capnp.h"
#include "messages/json.hpp"
#include "messages/json_plan.hpp"
#include "messages/time.hpp"

#include <capnp/any.h>
#include <charconv>
#include <cstring>
#include <kj/encoding.h>
#include <unordered_map>

namespace troupe {
namespace {

using capnp::DynamicList;
using capnp::DynamicStruct;
using capnp::DynamicValue;
using json_detail::field_plan;
using json_detail::plan_of;

void write_value(std::string& out, DynamicValue::Reader value, bool as_map);

template <class Number>
void write_number(std::string& out, Number number) {
  char text[32];
  auto end = std::to_chars(text, text + sizeof text, number).ptr;
  out.append(text, end);
}

std::string_view as_view(capnp::Text::Reader text) { return {text.begin(), text.size()}; }
std::string_view as_text(DynamicValue::Reader value) { return as_view(value.as<capnp::Text>()); }

void write_text_map(std::string& out, capnp::List<schema::KeyValue>::Reader entries) {
  out += '{';
  for (auto entry : entries) {
    write_json_name(out, as_view(entry.getKey()));
    write_json_string(out, as_view(entry.getValue()));
  }
  out += '}';
}

void write_texts(std::string& out, capnp::List<capnp::Text>::Reader texts) {
  out += '[';
  for (auto each : texts) write_json_string(out.back() == '[' ? out : out += ',', as_view(each));
  out += ']';
}

// A list of two-field structs as an object: the first field is the key, the second the value.
void write_map(std::string& out, DynamicList::Reader list) {
  auto schema = list.getSchema().getStructElementType();
  if (schema == capnp::Schema::from<schema::KeyValue>())
    return write_text_map(out, list.as<capnp::List<schema::KeyValue>>());
  out += '{';
  auto& plan = plan_of(schema);
  for (auto entry : list) {
    auto pair = entry.as<DynamicStruct>();
    write_json_name(out, as_text(pair.get(plan[0].field)));
    write_value(out, pair.get(plan[1].field), plan[1].map);
  }
  out += '}';
}

void write_list(std::string& out, DynamicList::Reader list) {
  out += '[';
  bool first = true;
  for (auto entry : list) {
    if (!std::exchange(first, false)) out += ',';
    write_value(out, entry, false);
  }
  out += ']';
}

std::string readable(capnp::Data::Reader bytes) {
  auto text = kj::decodeUtf16(kj::encodeUtf16(bytes.asChars()));
  return {text.begin(), text.size()};
}

void write_value(std::string& out, DynamicValue::Reader value, bool as_map) {
  switch (value.getType()) {
    case DynamicValue::BOOL:
      out += value.as<bool>() ? "true" : "false";
      break;
    case DynamicValue::INT:
      write_number(out, value.as<int64_t>());
      break;
    case DynamicValue::UINT:
      write_number(out, value.as<uint64_t>());
      break;
    case DynamicValue::FLOAT:
      write_number(out, value.as<double>());
      break;
    case DynamicValue::TEXT:
      write_json_string(out, as_text(value));
      break;
    case DynamicValue::DATA: // for people to read: what is no UTF-8 is shown as such
      write_json_string(out, readable(value.as<capnp::Data>()));
      break;
    case DynamicValue::STRUCT:
      write_json(out, value.as<DynamicStruct>());
      break;
    case DynamicValue::LIST:
      as_map ? write_map(out, value.as<DynamicList>()) : write_list(out, value.as<DynamicList>());
      break;
    case DynamicValue::ENUM: {
      auto enumerant = value.as<capnp::DynamicEnum>().getEnumerant();
      KJ_IF_MAYBE (known, enumerant)
        write_json_string(out, json_detail::name_of(*known));
      else
        out += "null";
      break;
    }
    default:
      out += "null";
      break;
  }
}

bool is_empty(DynamicValue::Reader value) {
  switch (value.getType()) {
    case DynamicValue::BOOL:
      return !value.as<bool>();
    case DynamicValue::INT:
      return value.as<int64_t>() == 0;
    case DynamicValue::UINT:
      return value.as<uint64_t>() == 0;
    case DynamicValue::TEXT:
      return value.as<capnp::Text>().size() == 0;
    case DynamicValue::LIST:
      return value.as<DynamicList>().size() == 0;
    default:
      return false;
  }
}

/// Reflection looks up a field's type at each access, which takes most of a list's time. This reads the frequent types
/// from their place in the struct.
class field_writer {
public:
  explicit field_writer(const field_plan& plan) : plan_{plan} {
    auto proto = plan.field.getProto();
    if (!proto.isSlot() || proto.getSlot().getHadExplicitDefault() || plan.in_union || plan.secret || plan.raw) return;
    offset_ = proto.getSlot().getOffset();
    auto type = plan.field.getType();
    if (plan.nullable && type.isStruct()) is_ = shape::optional;
    if (plan.nullable) return;
    if (type.isText()) is_ = shape::text;
    if (type.isEnum()) is_ = shape::enumerant;
    if (type.isEnum())
      for (auto each : type.asEnum().getEnumerants())
        write_json_string(enumerants_.emplace_back(), json_detail::name_of(each));
    if (type.isBool()) is_ = shape::boolean;
    if (type.isInt64() && plan.time) is_ = shape::time;
    if (type.isList())
      is_ = plan.map && type.asList() == capnp::Schema::from<capnp::List<schema::KeyValue>>() ? shape::text_map
                                                                                              : shape::list;
    if (type.isList() && type.asList().getElementType().isText()) is_ = shape::texts;
  }

  void write(std::string& out, const DynamicStruct::Reader& from, const capnp::AnyStruct::Reader& raw) const {
    switch (is_) {
      case shape::text:
        if (auto text = pointer(raw).getAs<capnp::Text>(); begin(out, text.size() == 0))
          write_json_string(out, as_view(text));
        return;
      case shape::boolean:
        if (bool value = (number<uint8_t>(raw, offset_ / 8) >> offset_ % 8 & 1) != 0; begin(out, !value))
          out += value ? "true" : "false";
        return;
      case shape::time:
        if (auto time = number<int64_t>(raw, offset_); begin(out, time == 0)) write_json_string(out, to_rfc3339(time));
        return;
      case shape::text_map:
        if (auto map = pointer(raw).getAs<capnp::List<schema::KeyValue>>(); begin(out, map.size() == 0))
          write_text_map(out, map);
        return;
      case shape::texts:
        if (auto list = pointer(raw).getAs<capnp::List<capnp::Text>>(); begin(out, list.size() == 0))
          write_texts(out, list);
        return;
      case shape::enumerant:
        if (auto index = number<uint16_t>(raw, offset_); begin(out, false))
          out += index < enumerants_.size() ? enumerants_[index].c_str() : "null";
        return;
      case shape::list:
        if (pointer(raw).getAs<capnp::AnyList>().size() > 0) break;
        if (begin(out, true)) out += plan_.map ? "{}" : "[]";
        return;
      case shape::optional:
        if (!pointer(raw).isNull()) break;
        if (begin(out, true)) out += "null";
        return;
      case shape::other:
        break;
    }
    write_field(out, from, plan_);
  }

private:
  enum class shape : uint8_t { other, text, boolean, time, enumerant, text_map, texts, list, optional };

  // The record of an older release may end before the field.
  capnp::AnyPointer::Reader pointer(const capnp::AnyStruct::Reader& raw) const {
    auto all = raw.getPointerSection();
    return offset_ < all.size() ? all[offset_] : capnp::AnyPointer::Reader{};
  }
  template <class Number>
  static Number number(const capnp::AnyStruct::Reader& raw, size_t index) {
    auto bytes = raw.getDataSection();
    uint64_t out = 0;
    for (size_t at = (index + 1) * sizeof(Number); at <= bytes.size() && at > index * sizeof(Number);)
      out = out << 8 | bytes[--at];
    return static_cast<Number>(out);
  }

  /// Writes the name. False: the field is omitted.
  bool begin(std::string& out, bool is_empty) const {
    if (is_empty && plan_.omit_empty) return false;
    if (!out.empty() && out.back() != '{') out += ',';
    out += plan_.label;
    return true;
  }

  field_plan plan_;
  shape is_ = shape::other;
  uint32_t offset_ = 0;
  std::vector<std::string> enumerants_; // as JSON
};

const std::vector<field_writer>& writers_of(capnp::StructSchema schema) {
  thread_local std::unordered_map<const void*, std::vector<field_writer>> all;
  const auto& plans = plan_of(schema);
  return all.try_emplace(&plans, plans.begin(), plans.end()).first->second;
}

/// Whether one of eight bytes is a control character, a quotation mark or a backslash.
bool needs_escape(uint64_t bytes) {
  constexpr uint64_t each = 0x0101010101010101;
  return (((bytes - ' ' * each) | ((bytes ^ '"' * each) - each) | ((bytes ^ '\\' * each) - each)) & ~bytes &
          0x80 * each) != 0;
}

inline char* put_escaped(char* to, char c) {
  if (static_cast<unsigned char>(c) >= ' ') {
    if (c == '"' || c == '\\') *to++ = '\\';
    *to++ = c;
    return to;
  }
  if (c == '\n' || c == '\t' || c == '\r') return std::copy_n(c == '\n' ? "\\n" : c == '\t' ? "\\t" : "\\r", 2, to);
  to = std::copy_n(c < 16 ? "\\u000" : "\\u001", 5, to);
  *to++ = "0123456789abcdef"[c & 15];
  return to;
}

} // namespace

void json_detail::write_field(std::string& out, DynamicStruct::Reader from, const field_plan& plan) {
  if (plan.secret || (plan.nullable && plan.omit_empty && !from.has(plan.field))) return;
  if (plan.in_union && !from.has(plan.field)) return;
  auto value = from.get(plan.field);
  if (plan.omit_empty && is_empty(value)) return;
  if (!out.empty() && out.back() != '{') out += ',';
  out += plan.label;
  if (plan.time) {
    write_json_string(out, to_rfc3339(value.as<int64_t>()));
  } else if (plan.raw) {
    auto text = as_text(value);
    out += text.empty() ? "null" : text;
  } else if (plan.nullable && !from.has(plan.field)) {
    out += "null";
  } else {
    write_value(out, value, plan.map);
  }
}

void write_json_string(std::string& out, std::string_view value) {
  char buffer[512], *to = buffer;
  *to++ = '"';
  for (uint64_t word = 0; !value.empty();) {
    if (std::end(buffer) - to < 64) out.append(buffer, static_cast<size_t>(std::exchange(to, buffer) - buffer));
    const auto piece = value.substr(0, sizeof word);
    value.remove_prefix(piece.size());
    if (piece.size() == sizeof word) std::memcpy(&word, piece.data(), sizeof word);
    if (piece.size() == sizeof word && !needs_escape(word))
      to = std::copy_n(piece.data(), sizeof word, to);
    else
      for (char c : piece) to = put_escaped(to, c);
  }
  *to++ = '"';
  out.append(buffer, static_cast<size_t>(to - buffer));
}

void write_json_name(std::string& out, std::string_view name) {
  if (!out.empty() && out.back() != '{') out += ',';
  write_json_string(out, name);
  out += ':';
}

void write_json_fields(std::string& out, DynamicStruct::Reader value) {
  const capnp::AnyStruct::Reader raw = value;
  for (const auto& field : writers_of(value.getSchema())) field.write(out, value, raw);
}

void write_json(std::string& out, DynamicStruct::Reader value) {
  out += '{';
  write_json_fields(out, value);
  out += '}';
}

void write_string_list(std::string& out, std::string_view name, const std::vector<std::string>& items) {
  write_json_name(out, name);
  out += '[';
  for (size_t i = 0; i < items.size(); ++i) {
    if (i) out += ',';
    write_json_string(out, items[i]);
  }
  out += ']';
}

void copy_shown(capnp::DynamicStruct::Reader from, capnp::DynamicStruct::Builder into) {
  for (auto& row : json_detail::plan_of(from.getSchema()))
    if (!row.secret && from.has(row.field)) into.set(row.field, from.get(row.field));
}

} // namespace troupe
