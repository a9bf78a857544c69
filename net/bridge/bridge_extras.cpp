#include "messages/try.hpp"
#include "net/bridge/bridge.hpp"
#include "net/bridge/fan.hpp"
#include "net/routes.hpp"
#include "net/small_file.hpp"
#include "net/sysctl.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/text.hpp"

#include <set>

namespace troupe {
namespace {

// Lines such as "route 10.0.0.0/8", "link br0-fan", "port eth1" and "hairpin on".
using extra_list = std::set<std::string>;

std::string extras_path(const std::string& dir) { return dir + "/bridge.extras"; }

extra_list read_extras(const std::string& dir) {
  auto text = read_whole_file(extras_path(dir)).value_or("");
  auto lines = split_nonempty(text, '\n');
  return {lines.begin(), lines.end()};
}

outcome<void> write_extras(const std::string& dir, const extra_list& extras) {
  return update_file(extras_path(dir), joined(extras, "\n")).map([](bool) {});
}

extra_list wanted_extras(const bridge_plan& plan, bool has_fan, bool hairpin) {
  extra_list out;
  for (auto& route : plan.routes) out.insert("route " + cidr_text(route));
  for (auto& tunnel : plan.tunnels) out.insert("link " + tunnel.name);
  for (auto& external : plan.external) out.insert((external.created ? "link " : "port ") + external.name);
  if (has_fan) out.insert("link " + fan_link_name(plan.name));
  if (hairpin) out.insert("hairpin on");
  return out;
}

outcome<void> remove_extra(nl_sock* socket, const std::string& extra, int bridge) {
  auto value = extra.substr(extra.find(' ') + 1);
  if (extra.starts_with("link ")) return remove_own_link(socket, value);
  if (extra.starts_with("port ")) return detach_external_interface(socket, value, bridge);
  if (extra.starts_with("hairpin ")) return set_hairpin(socket, bridge, {}, false);
  if (auto route = parse_cidr(value)) remove_route(socket, {*route, bridge});
  return {};
}

// One failure does not keep the others from working.
void add_extras(nl_sock* socket, rtnl_link* bridge, const bridge_plan& plan, const std::optional<fan_plan>& fan,
                network_applied& applied) {
  auto note = [&](const auto& done) {
    if (!done && applied.problem.empty()) applied.problem = done.error().message;
  };
  auto& changes = applied.changes;
  for (auto& route : plan.routes) {
    auto added = ensure_route(socket, {route, applied.link_index});
    if (added.value_or(false)) changes.push_back("added the route to " + cidr_text(route));
    note(added);
  }
  for (auto& tunnel : plan.tunnels) note(ensure_own_link(socket, tunnel, plan.mtu, applied.link_index, changes));
  for (auto& [name, created] : plan.external)
    created ? note(ensure_own_link(socket, *created, plan.mtu, applied.link_index, changes))
            : note(attach_external_interface(socket, name, bridge, changes));
  if (fan) note(apply_fan(socket, plan.name, *fan, plan.mtu, changes));
}

} // namespace

outcome<void> apply_bridge_extras(const bridge_plan& plan, const network_setup& setup, network_applied& applied) {
  auto& dir = setup.network.dir;
  auto fan = plan_fan(setup);
  bool hairpin = needs_hairpin(setup);
  auto had = read_extras(dir), wanted = wanted_extras(plan, fan.has_value(), hairpin);
  if (had.empty() && wanted.empty()) return {};
  auto socket = TRY(netlink::open_route_socket());
  for (auto& extra : had)
    if (!wanted.contains(extra)) TRY(remove_extra(socket.get(), extra, applied.link_index));
  if (hairpin && (setup.prunes || !had.contains("hairpin on")))
    TRY(set_hairpin(socket.get(), applied.link_index, {}, true, plan.external));
  TRY(write_extras(dir, wanted)); // before they exist, so that a crash leaks none
  add_extras(socket.get(), TRY(netlink::need_link(socket.get(), plan.name)).get(), plan, fan, applied);
  return {};
}

bool needs_hairpin(const network_setup& setup) {
  auto is_on = [](const char* key) { return read_net_sysctl(key) == "1"; };
  return !setup.listeners.empty() &&
         (setup.acls.filters() || is_on("bridge/bridge-nf-call-iptables") || is_on("bridge/bridge-nf-call-ip6tables"));
}

outcome<void> remove_bridge_extras(const std::string& dir) {
  auto socket = TRY(netlink::open_route_socket());
  for (auto& extra : read_extras(dir))
    if (extra.starts_with("link ")) TRY(remove_extra(socket.get(), extra, 0));
  return {};
}

} // namespace troupe
