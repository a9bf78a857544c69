#include "gateway/views/network_rule_views.hpp"

#include "actors/events/event_history.hpp"
#include "actors/networks/setup_reader.hpp"
#include "actors/records/listener_records.hpp"
#include "actors/records/location.hpp"
#include "actors/records/network_records.hpp"
#include "actors/resources/resource_id.hpp"
#include "gateway/views/packet_path.hpp"
#include "gateway/views/visible_urls.hpp"
#include "messages/try.hpp"
#include "net/acl/evaluator.hpp"
#include "net/bridge/fan.hpp"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

template <class Number>
outcome<Number> packet_number(std::string_view field, capnp::Text::Reader value, Number unset) {
  auto number = value.size() == 0 ? unset : parse_number<Number>(view(value));
  if (number) return *number;
  return fail(fault::invalid,
              std::string{field} + " must be a number from 0 to " + std::to_string(std::numeric_limits<Number>::max()));
}

outcome<packet> packet_of(schema::NetworkPacket::Reader from) {
  constexpr uint16_t ephemeral_port = 49'999;
  auto source = parse_ip(view(from.getSource())), destination = parse_ip(view(from.getDestination()));
  if (!source || !destination || source->family != destination->family)
    return fail(fault::invalid, "The source and the destination must be IP addresses of one family");
  bool v4 = source->family == AF_INET;
  auto name = lower(view(from.getProtocol()));
  auto protocol = parse_protocol(name == "icmp" ? name + (v4 ? '4' : '6') : name);
  if (!protocol || protocol == (v4 ? int{IPPROTO_ICMPV6} : int{IPPROTO_ICMP}))
    return fail(fault::invalid, std::string{"The protocol must be tcp, udp or "} + (v4 ? "icmp4" : "icmp6"));
  packet out{*source, *destination, *protocol};
  if (out.is_icmp()) {
    out.icmp_type = TRY(packet_number<uint8_t>("icmp_type", from.getIcmpType(), v4 ? 8 : 128));
    out.icmp_code = TRY(packet_number<uint8_t>("icmp_code", from.getIcmpCode(), 0));
    return out;
  }
  if (from.getDestinationPort().size() == 0)
    return fail(fault::invalid, "A TCP or UDP packet needs a destination port");
  out.source_port = TRY(packet_number<uint16_t>("source_port", from.getSourcePort(), ephemeral_port));
  out.destination_port = TRY(packet_number<uint16_t>("destination_port", from.getDestinationPort(), 0));
  return out;
}

void fill_acl_step(schema::NetworkAclDecision::Step::Builder to, const snapshot& records, const principal& who,
                   const network_setup& setup, const acl_verdict& verdict) {
  auto& project = setup.network.project;
  bool unfiltered = (verdict.port ? verdict.port->policy : setup.acls.policy) == acl_policy{};
  to.setDirection(word_of(verdict.direction));
  to.setAction(word_of(verdict.action));
  to.setReason(unfiltered                ? "unfiltered"
               : verdict.baseline        ? "baseline"
               : verdict.matches.empty() ? "default"
                                         : "rule");
  if (verdict.port && who.level == trust::full) to.setNic(verdict.port->key); // it may be of any project
  auto rules = to.initRules(static_cast<unsigned>(verdict.matches.size()));
  for (unsigned i = 0; i < rules.size(); ++i) {
    auto& match = verdict.matches[i];
    rules[i].setAcl(match.acl);
    rules[i].setIndex(match.index);
    auto key = acl_key(project, match.acl);
    if (auto id = network_id::of_key(key); !who.may("can_view", {"network_acl", id.project, id.name})) continue;
    load<schema::NetworkAcl>(records, network_tables().acls, key)->read([&](auto acl) {
      rules[i].setRule((verdict.direction == egress ? acl.getEgress() : acl.getIngress())[match.index]);
    });
  }
}

message<schema::NetworkAclLogEntry> log_entry_of(schema::Event::Reader event) {
  auto context = to_map(event.getContext());
  return message<schema::NetworkAclLogEntry>::make([&](schema::NetworkAclLogEntry::Builder to) {
    to.setTime(event.getTime());
    to.setProto(context["proto"]);
    to.setSrc(context["src"]);
    to.setDst(context["dst"]);
    to.setSrcPort(context["src_port"]);
    to.setDstPort(context["dst_port"]);
    to.setIcmpType(context["icmp_type"]);
    to.setIcmpCode(context["icmp_code"]);
    to.setAction(context["action"]);
  });
}

bool sees_all_users(const snapshot& records, const principal& who, const network_id& network) {
  auto users = users_of_network(records, network.project, network.name);
  std::erase_if(users, [](auto& url) { return url.starts_with("/1.0/profiles/"); }); // they send no packets
  return !users.empty() && visible_urls(who, users) == users;
}

void fill_backend_health(schema::NetworkLoadBalancerState::Backend::Builder to, const address_listener& listener,
                         std::string_view backend, const config_map& health) {
  std::map<std::string, std::pair<uint8_t, uint16_t>> checked; // by health key
  for (auto& entry : listener.ports)
    for (auto& target : entry.targets)
      if (target.backend == backend) checked[entry.health_key(target)] = {entry.protocol, entry.target_port(target, 0)};
  auto ports = to.initPorts(static_cast<unsigned>(checked.size()));
  unsigned i = 0;
  for (auto& [key, port] : checked) {
    ports[i].setProtocol(protocol_text(port.first));
    ports[i].setPort(port.second);
    ports[i++].setStatus(std::string{get(health, key, "unknown")});
  }
}

} // namespace

outcome<message<schema::NetworkAclDecision>> explain_packet(const services& with, const principal& who,
                                                            const network_id& network,
                                                            schema::NetworkPacket::Reader first) {
  auto records = with.db.read();
  auto it = TRY(find_network(records, network));
  auto* driver = with.network_drivers(it.type);
  if (!driver || !driver->traits().supports_acls_and_listeners())
    return fail(fault::unsupported, "Networks of type \"" + it.type + "\" have no ACLs");
  auto setup = TRY(read_setup(records, *driver, it));
  auto sent = TRY(packet_of(first));
  auto path = TRY(path_of_packet(records, setup, sent));
  const auto& verdicts = path.verdicts;
  if (verdicts.empty() && path.note.empty())
    return fail(fault::invalid,
                "Neither the source nor the destination is the address of an instance on network " + network.name);
  if (path.note.empty() && is_clustered(records) && !is_ovn(it) && !is_fan(it.config))
    path.note = "each cluster member has its own bridge, so the target of the request must be the instance's member";
  return message<schema::NetworkAclDecision>::make([&](schema::NetworkAclDecision::Builder out) {
    out.setAction(word_of(path.action));
    out.setNote(path.note);
    auto steps = out.initSteps(static_cast<unsigned>(verdicts.size()));
    for (unsigned i = 0; i < steps.size(); ++i) fill_acl_step(steps[i], records, who, setup, verdicts[i]);
  });
}

outcome<std::vector<message<schema::NetworkAclLogEntry>>> acl_log(const services& with, const principal& who,
                                                                  const std::string& project, const std::string& acl) {
  constexpr size_t entries_max = 1000;
  if (!with.db.read().get(network_tables().acls, in_project(project, acl)))
    return fail(fault::not_found, "Network ACL not found");
  auto hits = TRY(event_matcher::parse({.subjects = {"*.network-acl.*.hit"}}));
  history_search search{
      {.wanted = hits, .entity = history_prefix("network-acl", project, acl), .count_max = entries_max}};
  while (search.go_on(with.db.read())) continue;
  std::vector<message<schema::NetworkAclLogEntry>> out;
  bool sees_all = who.may("can_view", {"network_acl", project, acl});
  std::map<std::string, bool> is_shown; // by network
  for (auto& event : search.found()) {
    auto [network, is_new] =
        is_shown.emplace(event.read([](auto e) { return to_map(e.getContext())["network"]; }), true);
    if (is_new && !sees_all) network->second = sees_all_users(with.db.read(), who, {project, network->first});
    if (network->second) out.push_back(event.read(log_entry_of));
  }
  return out;
}

outcome<message<schema::NetworkLoadBalancerState>> load_balancer_state(const services& with, const network_id& network,
                                                                       const std::string& address) {
  auto records = with.db.read();
  auto record = TRY(
      resource_id{kind_in(network_tables().load_balancers), network.project, {network.name, address}}.load(records));
  return message<schema::NetworkLoadBalancer>::from_bytes(record).read(
      [&](schema::NetworkLoadBalancer::Reader balancer) {
        return parse_load_balancer(balancer).map([&](address_listener listener) {
          resolve_targets(records, network, balancer.getMember(), {&listener, 1});
          auto health = backend_health(records, balancer.getMember(), network, listener.address);
          return message<schema::NetworkLoadBalancerState>::make([&](schema::NetworkLoadBalancerState::Builder out) {
            auto entries = out.initBackendHealth(balancer.getBackends().size());
            for (unsigned i = 0; i < entries.size(); ++i) {
              auto backend = balancer.getBackends()[i];
              entries[i].setName(backend.getName());
              entries[i].initBackend().setAddress(backend.getTargetAddress());
              fill_backend_health(entries[i].getBackend(), listener, view(backend.getName()), health);
            }
          });
        });
      });
}

} // namespace troupe
