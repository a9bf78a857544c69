#include "cli/base/fields.hpp"
#include "cli/networks/runs.hpp"
#include "messages/config_key.hpp"
#include "messages/try.hpp"

#include <algorithm>

namespace troupe {

using nlohmann::json;

namespace {

constexpr std::string_view rule_fields =
    "action source destination protocol source_port destination_port icmp_type icmp_code description state";

outcome<void> append_to(const resource& one, const std::string& list, const json& entry) {
  return change_resource(one, [&](json& writable) -> outcome<void> {
    writable[list].push_back(entry);
    return {};
  });
}

/// Removes the entries that have all values of `filter`; several only with --force.
outcome<void> remove_from(const resource& one, const invocation& call, const std::string& list, const std::string& noun,
                          const json& filter) {
  return change_resource(one, [&](json& writable) -> outcome<void> {
    auto kept = json::array();
    for (auto& entry : writable[list])
      if (std::ranges::any_of(filter.get_ref<const json::object_t&>(),
                              [&](auto& wanted) { return wanted.second != text_of(entry, wanted.first); }))
        kept.push_back(entry);
    auto matches = writable[list].size() - kept.size();
    if (matches == 0) return fail(fault::not_found, "No " + noun + " of " + one.title() + " matches");
    if (matches > 1 && !call.flag("--force"))
      return fail(fault::invalid, std::to_string(matches) + ' ' + noun + "s match: use --force to remove them all");
    writable[list] = std::move(kept);
    return {};
  });
}

outcome<json> typed_rule(const invocation& call) {
  auto rule = TRY(read_pairs(call.words));
  for (auto& field : rule.items())
    if (!has_word(rule_fields, field.key()))
      return call.misuse("A rule has no \"" + field.key() + "\": the fields are " + std::string{rule_fields});
  return rule;
}

json typed_port(const invocation& call) {
  return {{"protocol", call.text("PROTOCOL")}, {"listen_port", call.text("LISTEN-PORTS")}};
}

json typed_entry(const invocation& call) { return {{"type", upper(call.text("TYPE"))}, {"value", call.text("VALUE")}}; }

} // namespace

outcome<void> add_acl_rule(const resource& acl, const invocation& call) {
  auto rule = TRY(typed_rule(call));
  rule.emplace("state", "enabled");
  if (call.flag("--description")) rule["description"] = call.text("--description");
  return append_to(acl, call.text("DIRECTION"), rule);
}

outcome<void> remove_acl_rules(const resource& acl, const invocation& call) {
  return remove_from(acl, call, call.text("DIRECTION"), "rule", TRY(typed_rule(call)));
}

outcome<void> add_set_addresses(const resource& set, const invocation& call) {
  return change_resource(set, [&](json& writable) -> outcome<void> {
    auto& present = writable["addresses"];
    for (auto& address : call.words)
      if (std::find(present.begin(), present.end(), json(address)) == present.end()) present.push_back(address);
    return {};
  });
}

outcome<void> remove_set_addresses(const resource& set, const invocation& call) {
  return change_resource(set, [&](json& writable) -> outcome<void> {
    auto& present = writable["addresses"];
    for (auto& address : call.words) {
      auto at = std::find(present.begin(), present.end(), json(address));
      if (at == present.end()) return fail(fault::not_found, address + " is not in " + set.title());
      present.erase(at);
    }
    return {};
  });
}

outcome<void> add_forward_port(const resource& forward, const invocation& call) {
  auto port = typed_port(call);
  port.update({{"target_address", call.text("TARGET-ADDRESS")},
               {"target_port", call.text("TARGET-PORTS")},
               {"description", call.text("--description")}});
  return append_to(forward, "ports", port);
}

outcome<void> add_balancer_port(const resource& balancer, const invocation& call) {
  auto port = typed_port(call);
  port["description"] = call.text("--description");
  for (auto name : split_nonempty(call.text("BACKENDS"), ',')) port["target_backend"].push_back(name);
  return append_to(balancer, "ports", port);
}

outcome<void> remove_listen_ports(const resource& listener, const invocation& call) {
  auto filter = typed_port(call);
  std::erase_if(filter.get_ref<json::object_t&>(), [](auto& field) { return field.second == ""; });
  return remove_from(listener, call, "ports", "port", filter);
}

outcome<void> add_balancer_backend(const resource& balancer, const invocation& call) {
  return append_to(balancer, "backends",
                   {{"name", call.text("BACKEND")},
                    {"target_address", call.text("TARGET-ADDRESS")},
                    {"target_port", call.text("TARGET-PORTS")},
                    {"description", call.text("--description")}});
}

outcome<void> remove_balancer_backend(const resource& balancer, const invocation& call) {
  return remove_from(balancer, call, "backends", "backend", {{"name", call.text("BACKEND")}});
}

outcome<void> add_record_entry(const resource& record, const invocation& call) {
  auto entry = typed_entry(call);
  auto ttl_seconds = TRY(call.number("--ttl", 0));
  if (ttl_seconds < 0) return call.misuse("--ttl must not be negative");
  entry["ttl"] = ttl_seconds;
  return append_to(record, "entries", entry);
}

outcome<void> remove_record_entry(const resource& record, const invocation& call) {
  auto typed = typed_entry(call);
  return change_resource(record, [&](json& writable) -> outcome<void> {
    auto& entries = writable["entries"];
    auto at = std::find_if(entries.begin(), entries.end(), [&](auto& entry) {
      return typed["type"] == upper(text_of(entry, "type")) && typed["value"] == text_of(entry, "value");
    });
    if (at == entries.end()) return fail(fault::not_found, "No entry of " + record.title() + " matches");
    entries.erase(at);
    return {};
  });
}

} // namespace troupe
