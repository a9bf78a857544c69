#include "net/virtual_function.hpp"

#include "messages/try.hpp"
#include "net/netlink.hpp"
#include "runtime/base/encoding.hpp"
#include "runtime/base/text.hpp"

#include <cstring>
#include <linux/if_ether.h>
#include <linux/rtnetlink.h>

namespace troupe {
namespace {

template <class Value>
std::optional<Value> function_attribute(nlattr* function, int type) {
  auto* found = netlink::find_nested(function, type);
  if (found == nullptr || static_cast<size_t>(nla_len(found)) < sizeof(Value)) return std::nullopt;
  Value out;
  std::memcpy(&out, nla_data(found), sizeof out);
  return out;
}

std::optional<function_settings> settings_in(nlmsghdr* reply, uint32_t number) {
  auto* list = nlmsg_find_attr(reply, sizeof(ifinfomsg), IFLA_VFINFO_LIST);
  if (list == nullptr) return std::nullopt;
  int left = nla_len(list);
  for (auto* at = static_cast<nlattr*>(nla_data(list)); nla_ok(at, left); at = nla_next(at, &left)) {
    auto mac = function_attribute<ifla_vf_mac>(at, IFLA_VF_MAC);
    if (!mac || mac->vf != number) continue;
    function_settings out{to_hex({reinterpret_cast<const char*>(mac->mac), ETH_ALEN})};
    for (size_t colon = 2; colon < out.hwaddr.size(); colon += 3) out.hwaddr.insert(colon, ":");
    out.vlan = function_attribute<ifla_vf_vlan>(at, IFLA_VF_VLAN).value_or(ifla_vf_vlan{}).vlan;
    if (auto check = function_attribute<ifla_vf_spoofchk>(at, IFLA_VF_SPOOFCHK); check && check->setting != UINT32_MAX)
      out.spoof_check = check->setting != 0;
    return out;
  }
  return std::nullopt;
}

template <class Value>
outcome<void> set_function_attribute(const std::string& parent, int type, const Value& value, const char* what) {
  auto socket = TRY(netlink::open_route_socket());
  ifinfomsg link{.ifi_index = rtnl_link_get_ifindex(TRY(netlink::need_link(socket.get(), parent)).get())};
  std::unique_ptr<nl_msg, netlink::freed_by<nlmsg_free>> request{nlmsg_alloc_simple(RTM_SETLINK, 0)};
  bool good = request && nlmsg_append(request.get(), &link, sizeof link, NLMSG_ALIGNTO) == 0;
  auto* list = good ? nla_nest_start(request.get(), IFLA_VFINFO_LIST) : nullptr;
  auto* function = list ? nla_nest_start(request.get(), IFLA_VF_INFO) : nullptr;
  if (!function || nla_put(request.get(), type, sizeof value, &value) != 0)
    return fail(fault::backend_failed, "Cannot allocate a message");
  nla_nest_end(request.get(), function);
  nla_nest_end(request.get(), list);
  if (int rc = nl_send_sync(socket.get(), request.release()); rc < 0)
    return netlink::fail_nl(rc, std::string{"Cannot set the "} + what + " of virtual function " +
                                    std::to_string(value.vf) + " of " + parent);
  return {};
}

std::string digits_of_hwaddr(std::string hwaddr) {
  std::erase_if(hwaddr, [](char c) { return c == ':' || c == '-'; });
  return lower(hwaddr);
}

} // namespace

outcome<function_settings> read_function_settings(const std::string& parent, uint32_t number) {
  auto socket = TRY(netlink::open_route_socket());
  nl_socket_enable_msg_peek(socket.get()); // the reply grows with the number of functions
  std::optional<function_settings> out;
  int rc = netlink::request{RTM_GETLINK, 0, ifinfomsg{}}
               .put(IFLA_IFNAME, parent)
               .put(IFLA_EXT_MASK, uint32_t{RTEXT_FILTER_VF | RTEXT_FILTER_SKIP_STATS})
               .send(socket.get(), [&](nlmsghdr* reply) { out = settings_in(reply, number); });
  if (rc < 0) return netlink::fail_nl(rc, "Cannot read the virtual functions of " + parent);
  if (out) return *out;
  return fail(fault::backend_failed, "The interface " + parent + " has no virtual function " + std::to_string(number));
}

// Only what differs is set: drivers refuse some values that they report themselves.
outcome<void> set_function_settings(const std::string& parent, uint32_t number, const function_settings& settings) {
  auto now = TRY(read_function_settings(parent, number));
  if (settings.spoof_check == true && !now.spoof_check)
    return fail(fault::unsupported, "The driver of " + parent + " cannot filter MAC addresses");
  auto set_check = [&](bool on) {
    if (!now.spoof_check || settings.spoof_check != on || now.spoof_check == on) return outcome<void>{};
    return set_function_attribute(parent, IFLA_VF_SPOOFCHK, ifla_vf_spoofchk{number, on}, "spoof check");
  };
  TRY(set_check(false)); // some drivers have no spoof check without an address
  ifla_vf_mac mac{number, {}};
  auto bytes = from_hex(digits_of_hwaddr(settings.hwaddr)).value_or("");
  std::memcpy(mac.mac, bytes.data(), std::min<size_t>(bytes.size(), ETH_ALEN));
  if (lower(settings.hwaddr) != now.hwaddr) TRY(set_function_attribute(parent, IFLA_VF_MAC, mac, "MAC address"));
  if (settings.vlan != now.vlan)
    TRY(set_function_attribute(parent, IFLA_VF_VLAN, ifla_vf_vlan{number, settings.vlan, 0}, "VLAN"));
  return set_check(true);
}

std::string function_name(const std::string& hwaddr) { return "vf" + digits_of_hwaddr(hwaddr); }

outcome<void> rename_interface(const std::string& name, const std::string& to, const std::string& hwaddr) {
  auto socket = TRY(netlink::open_route_socket());
  auto link = TRY(netlink::need_link(socket.get(), name));
  TRY(netlink::set_link(socket.get(), link.get(), {.up = false}));
  return netlink::set_link(socket.get(), link.get(), {.hwaddr = hwaddr, .name = name == to ? "" : to});
}

outcome<void> raise_interface(const std::string& name) {
  auto socket = TRY(netlink::open_route_socket());
  auto link = TRY(netlink::need_link(socket.get(), name));
  return netlink::is_up(link.get()) ? outcome<void>{} : netlink::set_link(socket.get(), link.get(), {.up = true});
}

} // namespace troupe
