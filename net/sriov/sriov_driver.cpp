#include "net/sriov/sriov_driver.hpp"

#include "messages/try.hpp"
#include "net/doctor/doctor.hpp"

#include <fstream>
#include <net/if.h>

namespace troupe {
namespace {

// clang-format off
constexpr config_key sriov_rows[] = {
    {"mtu", forms::range<1280, 16384>, "", "MTU of the NICs of containers. If unset, the driver's"},
    {"parent", forms::interface_name, "", "The host interface whose virtual functions the NICs are; required", {.per_member = true}},
    {"vlan", forms::range<1, 4094>, "", "VLAN ID that the parent adds to the traffic of the NICs"},
};
// clang-format on
constexpr network_keys sriov_keys{sriov_rows, "maas.subnet.ipv4 maas.subnet.ipv6", "Troupe has no MAAS integration"};

// The parent may be a port of a bridge or bond: that does not keep its virtual functions from working.
outcome<void> check_physical_function(const std::string& parent) {
  if (parent.empty()) return fail(fault::invalid, "\"parent\" is required: the host interface that the network uses");
  auto bad = [&](const char* why) { return fail(fault::invalid, "\"parent\" cannot be " + parent + ": " + why); };
  if (::if_nametoindex(parent.c_str()) == 0) return bad("the host has no such interface");
  unsigned most = 0;
  std::ifstream{"/sys/class/net/" + parent + "/device/sriov_totalvfs"} >> most;
  return most > 0 ? outcome<void>{} : bad("it does not support SR-IOV");
}

class sriov_driver final : public network_driver {
public:
  network_traits traits() const noexcept override { return {.type = "sriov"}; }
  const network_keys& keys() const noexcept override { return sriov_keys; }
  outcome<config_map> complete(const managed_network& wanted, const managed_network* before,
                               std::span<const managed_network>) const override {
    TRY(keys().check(wanted.config));
    if (before == nullptr || link(*before) != link(wanted)) TRY(check_physical_function(link(wanted)));
    return wanted.config;
  }
  outcome<network_applied> apply(const network_setup& setup) const override {
    auto parent = link(setup.network);
    if (::if_nametoindex(parent.c_str()) != 0) return {};
    return network_applied{.problem = "Its parent interface " + parent + " does not exist"};
  }
  finding_list diagnose(const network_setup& setup, const std::string&) const override {
    return {diagnose_parent(link(setup.network))};
  }
  std::string link(const managed_network& it) const override { return std::string{get(it.config, "parent")}; }
  config_map port(const managed_network& it) const override {
    config_map out{{"nictype", "sriov"}};
    for (auto& row : sriov_rows) out[std::string{row.key}] = get(it.config, row.key);
    return out;
  }
};

} // namespace

const network_driver& sriov_networks() {
  static const sriov_driver driver;
  return driver;
}

} // namespace troupe
