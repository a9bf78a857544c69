#include "cli/cloud/cloud_preseed.hpp"

#include "cli/base/fields.hpp"
#include "cli/text/subnet.hpp"
#include "cli/yaml/typed_yaml.hpp"
#include "messages/try.hpp"

#include <yaml-cpp/yaml.h>

namespace troupe {

using nlohmann::json;

namespace {

constexpr typed_yaml preseed_reader{"Preseed line "};

enum class preseed_form : uint8_t { text, flag, number, object, list };

struct preseed_key {
  const char* name;
  preseed_form form = preseed_form::text;
  std::span<const preseed_key> keys = {}; // of an object, or of the objects in a list
};

using enum preseed_form;
constexpr preseed_key disk_keys[] = {{"path"}, {"wipe", flag}, {"encrypt", flag}, {"device_class"}};
constexpr preseed_key filter_keys[] = {{"find"},       {"find_min", number}, {"find_max", number},
                                       {"wipe", flag}, {"encrypt", flag},    {"device_class"}};
constexpr preseed_key system_storage_keys[] = {{"local", object, disk_keys}, {"ceph", list, disk_keys}};
constexpr preseed_key system_keys[] = {{"name"},      {"address"},         {"ovn_uplink_interface"},
                                       {"interface"}, {"ovn_underlay_ip"}, {"storage", object, system_storage_keys}};
constexpr preseed_key ceph_keys[] = {{"cephfs", flag}, {"internal_network"}, {"public_network"}};
constexpr preseed_key ovn_keys[] = {{"ipv4_gateway"}, {"ipv4_range"}, {"ipv6_gateway"}, {"dns_servers"}};
constexpr preseed_key network_keys[] = {{"type"}, {"vlan"}};
constexpr preseed_key storage_keys[] = {{"local", list, filter_keys}, {"ceph", list, filter_keys}, {"cephfs", flag}};
constexpr preseed_key top_keys[] = {{"initiator"},
                                    {"initiator_address"},
                                    {"lookup_subnet"},
                                    {"lookup_interface"},
                                    {"reuse_existing_clusters", flag},
                                    {"lookup_timeout", number},
                                    {"session_timeout", number},
                                    {"session_passphrase"},
                                    {"systems", list, system_keys},
                                    {"ceph", object, ceph_keys},
                                    {"ovn", object, ovn_keys},
                                    {"network", object, network_keys},
                                    {"storage", object, storage_keys}};

outcome<json> read_preseed_value(const YAML::Node& node, const preseed_key& as);

outcome<json> read_preseed_object(const YAML::Node& node, const preseed_key& as) {
  auto out = json::object();
  TRY(preseed_reader.members(node, as.name, [&](const std::string& key, const YAML::Node& value) -> outcome<void> {
    auto known = std::ranges::find_if(as.keys, [&](auto& one) { return key == one.name; });
    if (known == as.keys.end()) return preseed_reader.wrong(value, "Unknown key \"" + key + "\" in " + as.name);
    out[key] = TRY(read_preseed_value(value, *known));
    return {};
  }));
  return out;
}

outcome<json> read_preseed_value(const YAML::Node& node, const preseed_key& as) {
  if (as.form == object) return read_preseed_object(node, as);
  if (as.form == list) {
    auto out = json::array();
    if (!node.IsNull() && !node.IsSequence())
      return preseed_reader.wrong(node, std::string{as.name} + " must be a list");
    for (auto entry : node) out.push_back(TRY(read_preseed_object(entry, as)));
    return out;
  }
  // MicroCloud takes the DNS servers as one text, and people also write a list.
  if (node.IsSequence() && std::string_view{as.name} == "dns_servers")
    return json(
        joined(TRY(preseed_reader.value(node, yaml_shape::list, as.name)).get<std::vector<std::string>>(), ","));
  auto value = TRY(preseed_reader.value(node, as.form == flag ? yaml_shape::flag : yaml_shape::text, as.name));
  if (as.form != number) return value;
  auto digits = value.get<std::string>();
  auto count = digits.empty() ? 0 : parse_number<uint32_t>(digits);
  if (!count) return preseed_reader.wrong(node, std::string{"The value of "} + as.name + " must be a whole number");
  return json(*count);
}

json server_of_system(const json& system) {
  auto uplink = text_of(system, "ovn_uplink_interface");
  return {{"name", text_of(system, "name")},
          {"address", text_of(system, "address")},
          {"uplink", uplink.empty() ? text_of(system, "interface") : uplink},
          {"underlay", text_of(system, "ovn_underlay_ip")},
          {"local_disk", system.value("/storage/local"_json_pointer, json::object())},
          {"ceph_disks", system.value("/storage/ceph"_json_pointer, json::array())}};
}

outcome<void> check_preseed(const cloud_preseed& read) {
  auto& servers = read.setup["servers"];
  auto wrong = [](const std::string& why) { return fail(fault::invalid, "The preseed " + why); };
  if (servers.empty()) return wrong("has no systems");
  if (read.initiator.empty() == read.initiator_address.empty())
    return wrong("needs either initiator or initiator_address");
  if (!read.lookup_subnet.empty() && !subnet::parse(read.lookup_subnet))
    return wrong("has a lookup_subnet that is not like 10.0.0.0/24");
  for (auto& server : servers) {
    auto name = text_of(server, "name");
    if (name.empty()) return wrong("has a system without a name");
    if (!read.initiator_address.empty() && text_of(server, "address").empty())
      return wrong("has an initiator_address, so the system " + name + " needs an address");
    bool is_initiator = name == read.initiator ||
                        (!read.initiator_address.empty() && text_of(server, "address") == read.initiator_address);
    if (!is_initiator && read.passphrase.empty())
      return wrong("needs a session_passphrase, or TROUPE_PASSPHRASE in the environment");
  }
  return {};
}

} // namespace

outcome<cloud_preseed> parse_cloud_preseed(const std::string& yaml, const std::string& default_passphrase) {
  auto all = TRY(read_preseed_object(TRY(preseed_reader.document(yaml)), {"the preseed", object, top_keys}));
  auto servers = json::array();
  for (auto& system : all.value("systems", json::array())) servers.push_back(server_of_system(system));
  auto network = all.value("network", json::object());
  network.update(all.value("ovn", json::object()));
  cloud_preseed out{text_of(all, "initiator"), text_of(all, "initiator_address"), text_of(all, "lookup_subnet"),
                    text_of(all, "session_passphrase")};
  if (auto seconds = all.value("session_timeout", 0u); seconds > 0) out.timeout = std::chrono::seconds{seconds};
  out.timeout = std::max(out.timeout, std::chrono::seconds{all.value("lookup_timeout", 0u)});
  out.setup = {{"servers", servers},
               {"local_filters", all.value("/storage/local"_json_pointer, json::array())},
               {"ceph_filters", all.value("/storage/ceph"_json_pointer, json::array())},
               {"ceph", all.value("ceph", json::object())},
               {"network", network}};
  // MicroCloud 1 has neither an initiator nor a passphrase.
  if (!out.lookup_subnet.empty() && (out.initiator + out.initiator_address).empty() && !servers.empty())
    out.initiator = text_of(servers[0], "name");
  if (out.passphrase.empty()) out.passphrase = default_passphrase;
  if (all.value("/storage/cephfs"_json_pointer, false)) out.setup["ceph"]["cephfs"] = true;
  TRY(check_preseed(out));
  return out;
}

} // namespace troupe
