#include "net/forward/listener.hpp"

#include "messages/try.hpp"
#include "net/names.hpp"
#include "net/network_keys.hpp"
#include "runtime/base/text.hpp"

#include <bitset>

namespace troupe {
namespace {

constexpr size_t port_entries_max = 1024, backends_max = 256, health_checks_max = 1024;
constexpr size_t mapped_ports_max = 65536; // that have a target port of their own: each is an element of a map

constexpr config_key forward_rows[] = {
    {"target_address", forms::text, "", "Address or instance that gets all traffic that no port matches"}};
constexpr config_key load_balancer_rows[] = {
    {"healthcheck", forms::boolean, "true", "Whether backends are checked, and get no traffic while they are offline"},
    {"healthcheck.failure_count", forms::range<1, 100>, "1", "Failed checks in a row until a backend is offline"},
    {"healthcheck.interval", forms::range<1, 3600>, "5", "Seconds between two checks"},
    {"healthcheck.success_count", forms::range<1, 100>, "1", "Passed checks in a row until a backend is online again"},
    {"healthcheck.timeout", forms::range<1, 3600>, "3", "Seconds until a check without a reply fails"}};

tl::unexpected<error> bad_listener(const std::string& where, const std::string& why) {
  return fail(fault::invalid, "Invalid " + where + ": " + why);
}

outcome<cidr> parse_listen_address(std::string_view text) {
  static const auto unusable = address_list_of({"0.0.0.0/8", "127.0.0.0/8", "224.0.0.0/4", "255.255.255.255", "::/127",
                                                "::ffff:0:0/96", "fe80::/10", "ff00::/8"});
  auto address = parse_ip(text);
  if (!address) return bad_listener("listen address", "it must be an IP address");
  if (contains(unusable, *address))
    return bad_listener("listen address", "it must be a specific unicast address, and neither loopback nor link-local");
  return *address;
}

bool names_instance(std::string_view text) {
  auto name = text.substr(text.find('/') + 1);
  return !text.starts_with('/') && is_host_label(name) && !parse_number<uint64_t>(name);
}

outcome<port_target> parse_target(const address_listener& of, const std::string& where, std::string_view address,
                                  std::string_view ports) {
  auto target = parse_ip(trimmed(address), of.address.family);
  if (!target && !names_instance(trimmed(address)))
    return bad_listener(
        where, "target_address must be an IP address of the listen address's family, or the name of an instance");
  auto list = parse_ports(ports);
  if (!list || position_of(*list, 0))
    return bad_listener(where, "target_port must be ports and ranges such as 80,8000-8080");
  if (!target)
    return port_target{
        {}, {of.address.family, of.address.prefix, {}}, std::move(*list), true, std::string{trimmed(address)}};
  return port_target{{}, *target, std::move(*list)};
}

// Collects the port entries of one listener, each of which must have listen ports of its own.
class port_entries {
public:
  explicit port_entries(address_listener& into) : into_{into} {}

  std::string next_name() const { return "port entry " + std::to_string(into_.ports.size() + 1); }

  outcome<void> add(std::string_view protocol, std::string_view listen, std::vector<port_target> targets) {
    if (into_.ports.size() == port_entries_max)
      return fail(fault::too_large,
                  "A listen address can have at most " + std::to_string(port_entries_max) + " port entries");
    if (protocol != "tcp" && protocol != "udp") return bad_listener(next_name(), "protocol must be tcp or udp");
    auto ports = parse_ports(listen);
    if (!ports || ports->empty() || position_of(*ports, 0))
      return bad_listener(next_name(), "listen_port must be ports and ranges such as 80,8000-8080");
    TRY(take(protocol, *ports));
    for (auto& target : targets) TRY(check_count(count_ports(*ports), count_ports(target.ports)));
    into_.ports.push_back({*parse_protocol(protocol), std::move(*ports), std::move(targets)});
    return {};
  }

private:
  outcome<void> take(std::string_view protocol, const port_list& ports) {
    auto& taken = protocol == "tcp" ? tcp_ : udp_;
    for (auto [first, last] : ports)
      for (size_t port = first; port <= last; ++port) {
        if (taken[port])
          return bad_listener(next_name(),
                              std::string{protocol} + " port " + std::to_string(port) + " is already forwarded");
        taken[port] = true;
      }
    return {};
  }

  outcome<void> check_count(size_t listen, size_t target) {
    if (target <= 1) return {};
    if (target != listen)
      return bad_listener(next_name(), "it has " + std::to_string(listen) + " listen ports and " +
                                           std::to_string(target) + " target ports; give none, one, or as many");
    if ((mapped_ += target) <= mapped_ports_max) return {};
    return fail(fault::too_large, "A listen address can map at most " + std::to_string(mapped_ports_max) +
                                      " ports one by one; without target_port, each port stays the same");
  }

  address_listener& into_;
  std::bitset<65536> tcp_, udp_;
  size_t mapped_ = 0;
};

std::optional<health_check> health_check_of(const config_map& config) {
  auto value = [&](std::string_view key) { return value_or_default(load_balancer_rows, config, key); };
  auto number = [&](std::string_view key) { return parse_number<int>(value(key)).value_or(1); };
  if (!is_true(value("healthcheck"))) return std::nullopt;
  return health_check{std::chrono::seconds{number("healthcheck.interval")},
                      std::chrono::seconds{number("healthcheck.timeout")}, number("healthcheck.failure_count"),
                      number("healthcheck.success_count")};
}

outcome<std::map<std::string, port_target>> parse_backends(const address_listener& of,
                                                           schema::NetworkLoadBalancer::Reader balancer) {
  if (balancer.getBackends().size() > backends_max)
    return fail(fault::too_large, "A load balancer can have at most " + std::to_string(backends_max) + " backends");
  std::map<std::string, port_target> out;
  for (auto backend : balancer.getBackends()) {
    auto name = text(backend.getName());
    if (!is_config_key(name) || name.find(',') != name.npos)
      return bad_listener("backend " + std::to_string(out.size() + 1), "it needs a name without spaces and commas");
    auto where = "backend \"" + name + '"';
    auto target = TRY(parse_target(of, where, view(backend.getTargetAddress()), view(backend.getTargetPort())));
    target.backend = name;
    if (!out.emplace(name, std::move(target)).second) return bad_listener(where, "another backend has that name");
  }
  return out;
}

} // namespace

uint16_t listen_ports::target_port(const port_target& target, size_t position) const {
  if (target.ports.empty()) return port_at(ports, position);
  bool is_single = target.ports.size() == 1 && target.ports[0].first == target.ports[0].last;
  return port_at(target.ports, is_single ? 0 : position);
}

std::string listen_ports::health_key(const port_target& target) const {
  return protocol_text(protocol) + ' ' + ip_text(target.address) + ' ' + std::to_string(target_port(target, 0));
}

std::vector<port_target> address_listener::targets() const {
  std::vector<port_target> out;
  for (const auto& entry : ports) out.insert(out.end(), entry.targets.begin(), entry.targets.end());
  if (default_target || !default_instance.empty())
    out.push_back({{}, default_target.value_or(cidr{}), {}, !default_target, default_instance});
  return out;
}

void address_listener::resolve(const std::function<std::optional<cidr>(const std::string&)>& address_of) {
  if (!default_instance.empty()) default_target = address_of(default_instance);
  for (auto& entry : ports)
    for (auto& target : entry.targets)
      if (auto found = target.instance.empty() ? std::nullopt : address_of(target.instance))
        std::tie(target.address, target.offline) = std::pair{*found, false};
}

bool address_listener::has_live_target() const {
  return default_target || std::ranges::any_of(ports, [](auto& entry) {
           return !std::ranges::all_of(entry.targets, &port_target::offline);
         });
}

bool address_listener::accepts(const packet& first) const {
  return first.destination == address && (default_target || std::ranges::any_of(ports, [&](auto& entry) {
                                            return entry.protocol == first.protocol &&
                                                   position_of(entry.ports, first.destination_port);
                                          }));
}

bool address_listener::translates(const tracked_flow& flow) const {
  if (flow.sent.destination != address) return false;
  for (auto& entry : ports)
    if (auto position = position_of(entry.ports, flow.sent.destination_port);
        position && entry.protocol == flow.sent.protocol)
      return std::ranges::any_of(entry.targets, [&](auto& target) {
        return !target.offline && target.address == flow.delivered.destination &&
               entry.target_port(target, *position) == flow.delivered.destination_port;
      });
  return default_target == flow.delivered.destination && flow.sent.destination_port == flow.delivered.destination_port;
}

std::span<const config_key> forward_keys() { return forward_rows; }
std::span<const config_key> load_balancer_keys() { return load_balancer_rows; }

outcome<address_listener> parse_forward(schema::NetworkForward::Reader forward) {
  address_listener out;
  out.address = TRY(parse_listen_address(view(forward.getListenAddress())));
  auto config = to_map(forward.getConfig());
  if (auto target = get(config, "target_address"); !target.empty()) {
    auto parsed = TRY(parse_target(out, "config", target, {}));
    out.default_instance = parsed.instance;
    if (parsed.has_address()) out.default_target = parsed.address;
  }
  port_entries entries{out};
  for (auto port : forward.getPorts()) {
    auto target =
        TRY(parse_target(out, entries.next_name(), view(port.getTargetAddress()), view(port.getTargetPort())));
    TRY(entries.add(view(port.getProtocol()), view(port.getListenPort()), {target}));
  }
  return out;
}

outcome<address_listener> parse_load_balancer(schema::NetworkLoadBalancer::Reader balancer) {
  address_listener out;
  out.address = TRY(parse_listen_address(view(balancer.getListenAddress())));
  out.check = health_check_of(to_map(balancer.getConfig()));
  auto backends = TRY(parse_backends(out, balancer));
  port_entries entries{out};
  size_t checks = 0;
  for (auto port : balancer.getPorts()) {
    std::vector<port_target> targets;
    for (auto name : port.getTargetBackend()) {
      auto at = backends.find(text(name));
      if (at == backends.end()) return bad_listener(entries.next_name(), "there is no backend \"" + text(name) + '"');
      if (std::ranges::count(targets, at->first, &port_target::backend) > 0)
        return bad_listener(entries.next_name(), "it names backend \"" + at->first + "\" twice");
      targets.push_back(at->second);
    }
    if (targets.empty()) return bad_listener(entries.next_name(), "target_backend must name at least one backend");
    if (out.check && (checks += targets.size()) > health_checks_max)
      return fail(fault::too_large, "A load balancer can check at most " + std::to_string(health_checks_max) +
                                        " pairs of port entry and backend");
    TRY(entries.add(view(port.getProtocol()), view(port.getListenPort()), std::move(targets)));
  }
  return out;
}

} // namespace troupe
