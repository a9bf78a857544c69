#include "cli/instances/filter.hpp"

#include "cli/instances/columns.hpp"
#include "cli/text/pattern.hpp"
#include "cli/text/subnet.hpp"
#include "cli/text/words.hpp"
#include "messages/architecture_table.hpp"
#include "messages/json_text.hpp"
#include "messages/try.hpp"

#include <algorithm>
#include <nlohmann/json.hpp>

namespace troupe {

using nlohmann::json;

namespace {

using instance_test = instance_filter::test;

constexpr std::string_view filter_fields[] = {"architecture", "description", "ephemeral", "location", "name",
                                              "project",      "stateful",    "status",    "type"};

instance_test any_test_of(std::vector<instance_test> tests) {
  return [tests = std::move(tests)](const json& instance) {
    return std::ranges::any_of(tests, [&](auto& test) { return test(instance); });
  };
}

outcome<instance_test> name_test(const std::string& word) {
  pattern wanted{word};
  if (!wanted.is_expression()) return fail(fault::invalid, "The filter \"" + word + "\" is not a regular expression");
  return [word, wanted](const json& instance) {
    auto name = instance.value("name", "");
    return name.starts_with(word) || wanted.matches(name);
  };
}

instance_test field_test(const std::string& field, const std::string& value) {
  std::vector<pattern> wanted{pattern{value}};
  for (auto& each : comma_list(value))
    wanted.emplace_back(field == "architecture" ? std::string{kernel_architecture(each)} : each);
  return [field, wanted](const json& instance) {
    auto found = instance.value(field, json(""));
    auto text = found.is_string() ? found.get<std::string>() : dump_json(found);
    return std::ranges::any_of(wanted, [&](auto& each) { return each.matches(text); });
  };
}

bool has_address_in(const json& instance, const subnet& range, std::string_view family) {
  for (auto& nic : instance.value("/state/network"_json_pointer, json::object()))
    for (auto& address : nic.value("addresses", json::array()))
      if (address.value("family", "") == family && range.contains(address.value("address", ""))) return true;
  return false;
}

/// A value that is neither an address nor a subnet is searched in the text of the column: "10.0.", "eth1".
outcome<instance_test> address_test(const std::string& key, const std::string& value) {
  std::string_view family = key == "ipv4" ? "inet" : "inet6";
  std::vector<instance_test> tests;
  for (auto& each : comma_list(value)) {
    if (auto range = subnet::parse(each))
      tests.emplace_back([range = *range, family](const json& one) { return has_address_in(one, range, family); });
    else if (each.find('/') == each.npos)
      tests.emplace_back([each, family](const json& one) { return addresses_of(one, family).find(each) != each.npos; });
    else
      return fail(fault::invalid, "The filter \"" + each + "\" is not a subnet like 10.0.0.0/24 or fd00::/64");
  }
  return any_test_of(std::move(tests));
}

/// "KEY=" also matches instances that do not have the key.
instance_test config_test(const std::string& key, const std::string& value) {
  return [key, wanted = pattern{value}, empty = value.empty()](const json& instance) {
    auto config = instance.find(instance.contains("expanded_config") ? "expanded_config" : "config");
    if (config == instance.end()) return empty;
    for (auto& [name, text] : config->items())
      if (abbreviates_key(key, name) && wanted.matches(text.get<std::string>())) return true;
    return empty && !config->contains(key);
  };
}

bool is_address_key(const std::string& key) { return key == "ipv4" || key == "ipv6"; }

outcome<instance_test> parse_test(const std::string& word) {
  auto equals = word.find('=');
  if (equals == word.npos) return name_test(word);
  auto key = word.substr(0, equals), field = lower(key), value = word.substr(equals + 1);
  if (is_address_key(field)) return address_test(field, value);
  if (std::ranges::find(filter_fields, field) != std::end(filter_fields)) return field_test(field, value);
  return config_test(key, value);
}

} // namespace

outcome<instance_filter> instance_filter::parse(const std::vector<std::string>& words) {
  instance_filter out;
  for (auto& word : words) {
    auto parsed = TRY(parse_test(word));
    out.tests_.push_back(std::move(parsed));
    out.needs_state_ = out.needs_state_ || is_address_key(lower(word.substr(0, word.find('='))));
  }
  return out;
}

bool instance_filter::matches(const json& instance) const {
  return std::ranges::all_of(tests_, [&](auto& each) { return each(instance); });
}

} // namespace troupe
