#include "actors/messaging/message_trace.hpp"

#include "actors/records/records.hpp"
#include "messages/json_plan.hpp"
#include "messages/json_text.hpp"

#include <cxxabi.h>
#include <nlohmann/json.hpp>

namespace troupe {
namespace {

constexpr size_t queued_max = 4096; // per reader; later messages are dropped and counted
constexpr unsigned items_max = 100; // of one list

// Fields, and arguments of steps, that hold the names of resources or words of our own.
constexpr std::string_view public_fields[] = {
    "action",   "alias",   "by",   "entity",   "from", "hostname", "hwaddr",  "id",       "image",     "instance",
    "ipv4",     "ipv6",    "key",  "kind",     "name", "names",    "network", "new_name", "operation", "pool",
    "profiles", "project", "sink", "snapshot", "to",   "type",     "unit",    "volume",   "what"};

nlohmann::json redact(const capnp::DynamicValue::Reader& value, std::string_view field);

// The keys of a map are shown. Its values are users' text, unless they are the arguments of a step.
nlohmann::json redact_list(capnp::DynamicList::Reader list, std::string_view field, bool is_map) {
  auto out = is_map ? nlohmann::json::object() : nlohmann::json::array();
  for (unsigned i = 0; i < std::min(list.size(), items_max); ++i) {
    if (!is_map) {
      out.push_back(redact(list[i], field));
      continue;
    }
    auto entry = list[i].as<capnp::DynamicStruct>();
    auto columns = entry.getSchema().getFields();
    auto key = text(entry.get(columns[0]).as<capnp::Text>());
    out[key] = field == "args" ? redact(entry.get(columns[1]), key) : "***";
  }
  return out;
}

nlohmann::json redact_struct(capnp::DynamicStruct::Reader fields) {
  auto out = nlohmann::json::object();
  for (auto& plan : json_detail::plan_of(fields.getSchema())) {
    if (plan.secret || !fields.has(plan.field, capnp::HasMode::NON_DEFAULT)) continue;
    auto value = fields.get(plan.field);
    out[plan.name] = plan.map ? redact_list(value.as<capnp::DynamicList>(), plan.name, true) : redact(value, plan.name);
  }
  return out;
}

nlohmann::json redact(const capnp::DynamicValue::Reader& value, std::string_view field) {
  switch (value.getType()) {
    case capnp::DynamicValue::BOOL:
      return value.as<bool>();
    case capnp::DynamicValue::INT:
      return value.as<int64_t>();
    case capnp::DynamicValue::UINT:
      return value.as<uint64_t>();
    case capnp::DynamicValue::ENUM:
      KJ_IF_MAYBE (known, value.as<capnp::DynamicEnum>().getEnumerant()) return json_detail::name_of(*known);
      return value.as<capnp::DynamicEnum>().getRaw();
    case capnp::DynamicValue::TEXT:
      return value.as<capnp::Text>().size() == 0 || std::ranges::count(public_fields, field) > 0
                 ? text(value.as<capnp::Text>())
                 : "***";
    case capnp::DynamicValue::LIST:
      return redact_list(value.as<capnp::DynamicList>(), field, false);
    case capnp::DynamicValue::STRUCT:
      return redact_struct(value.as<capnp::DynamicStruct>());
    default:
      return "***";
  }
}

// The name of its schema, or else of its C++ type.
std::string name_of_letter(const letter& sent) {
  if (auto content = sent.content()) return content->schema.getShortDisplayName().cStr();
  if (sent.is_empty()) return "";
  std::unique_ptr<char, decltype(&std::free)> full{
      abi::__cxa_demangle(sent.type()->id.name(), nullptr, nullptr, nullptr), std::free};
  std::string name = full ? full.get() : "";
  name.erase(name.find_last_not_of("> ") + 1);
  return name.substr(name.rfind(':') + 1);
}

} // namespace

std::string redacted_json(const typed_bytes& content) try {
  return message<capnp::AnyPointer>::from_bytes(content.bytes).read([&](capnp::AnyPointer::Reader any) {
    return dump_json(redact_struct(any.getAs<capnp::DynamicStruct>(content.schema)),
                     {.on_bad_utf8 = bad_utf8::replace});
  });
} catch (const kj::Exception&) {
  return R"("malformed")"; // a client's message must not fail the traced actor
}

void message_trace::reader::next(std::function<void(messages)> then) {
  std::unique_lock hold{lock_};
  if (queue_.empty()) return void(waiting_ = std::move(then));
  auto ready = std::exchange(queue_, {});
  hold.unlock();
  then(std::move(ready));
}

void message_trace::reader::add(const traced_message& seen, const std::string& body) {
  std::unique_lock hold{lock_};
  if (queue_.size() == queued_max) return void(++dropped_);
  queue_.push_back(message<schema::TracedMessage>::make([&](schema::TracedMessage::Builder out) {
    out.setTime(now_ns());
    out.setFrom(seen.from);
    out.setTo(seen.to);
    out.setKind(seen.kind);
    out.setMessage(name_of_letter(seen.content));
    out.setWaitNs(static_cast<uint64_t>(seen.wait.count()));
    out.setHandlingNs(static_cast<uint64_t>(seen.handling.count()));
    out.setBody(body);
    out.setError(seen.error);
    out.setDropped(std::exchange(dropped_, 0));
  }));
  auto then = std::exchange(waiting_, nullptr);
  hold.unlock();
  if (then) next(std::move(then));
}

std::shared_ptr<message_trace::reader> message_trace::open(std::string resource) {
  auto out = std::make_shared<reader>();
  out->resource_ = std::move(resource);
  std::lock_guard hold{lock_};
  readers_.push_back(out);
  on_ = true;
  return out;
}

void message_trace::add(const traced_message& seen) {
  std::vector<std::shared_ptr<reader>> interested;
  {
    std::lock_guard hold{lock_};
    std::erase_if(readers_, [](auto& each) { return each.expired(); });
    on_ = !readers_.empty();
    for (auto& each : readers_) interested.push_back(each.lock());
  }
  std::erase_if(interested, [&](auto& each) {
    auto names = {seen.from, seen.from_entity, seen.to, seen.to_entity};
    return !each || (!each->resource_.empty() && std::ranges::count(names, each->resource_) == 0);
  });
  if (interested.empty()) return;
  auto content = seen.content.content();
  auto body = content ? redacted_json(*content) : "null";
  for (auto& each : interested) each->add(seen, body);
}

} // namespace troupe
