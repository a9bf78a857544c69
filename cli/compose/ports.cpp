#include "cli/compose/conversion.hpp"
#include "runtime/base/text.hpp"

namespace troupe::compose {
namespace {

/// The number of ports in PORT or FIRST-LAST; 0 if it is neither.
int port_count(std::string_view range) {
  auto dash = range.find('-');
  int first = parse_number<uint16_t>(range.substr(0, dash)).value_or(0);
  int last = parse_number<uint16_t>(range.substr(dash + 1)).value_or(0);
  return first == 0 || last < first ? 0 : last - first + 1;
}

void convert_port(service_draft& service, const section& port) {
  auto target = port["target"].text(), published = port["published"].text("0");
  auto protocol = lower(port["protocol"].text("tcp"));
  std::string address{trimmed(port["host_ip"].text("0.0.0.0"), "[]")};
  if (port_count(target) == 0) return port.invalid('"' + target + "\" is not a port or a range of ports");
  if (published == "0")
    return port.warn("port " + target +
                     " is not published on a random port; name a port of the host, or use the instance's address");
  if (port_count(target) == 1 && port_count(published) > 1) published.resize(published.find('-'));
  if (port_count(published) != port_count(target))
    return port.invalid('"' + published + "\" is not one port of the host for each port of " + target);
  if (protocol != "tcp" && protocol != "udp") return port.refuse("only TCP and UDP can be forwarded");
  auto on_all = protocol + '-' + published;
  auto name = on_all + (address == "0.0.0.0" ? "" : '-' + address);
  std::ranges::replace(name, ':', '_');
  if (address.find(':') != address.npos) address = '[' + address + ']';
  // Not 127.0.0.1: many images let clients of the loopback address in without a password.
  json device{{"type", "proxy"},
              {"listen", protocol + ':' + address + ':' + published},
              {"connect", protocol + ":0.0.0.0:" + target}};
  if (*service.devices.emplace(name, device).first != device) port.invalid("port " + published + " is published twice");
  if (service.devices.contains(on_all + "-__")) service.devices.erase(on_all); // [::] accepts IPv4 too
}

} // namespace

void convert_ports(service_draft& service) {
  for (const auto& port : service.keys["ports"].items()) convert_port(service, port);
  service.keys["expose"].texts(); // all ports are open within a network
}

} // namespace troupe::compose
