// ACLs as port groups. The sender's chassis applies egress rules and the receiver's applies ingress rules. Subjects are
// addresses and never ports, because a chassis does not know the ports of the others. The verdicts therefore do not
// depend on where instances run.

#include "net/acl/evaluator.hpp"
#include "net/ovn/northbound_rows.hpp"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

constexpr int baseline_priority = 900, stray_segment_priority = 110, default_priority = 100;
constexpr int rule_priorities[] = {500, 400, 300}; // by acl_action

struct acl_row {
  acl_direction direction;
  int priority;
  acl_action action;
  std::string match;
  std::string log_name = {};
};

std::string add_log_meter(network_rows& to) {
  auto meter = to.add(northbound::meter, "log", {{{"unit", "pktps"}}});
  to.add_to(meter, "bands", northbound::meter_band, "log_band",
            {{{"action", "drop"}, {"rate", "10"}, {"burst_size", "100"}}});
  return meter;
}

// As on a bridge, an egress rule sees the target of a forward, and not its listen address.
void add_acl(network_rows& to, const std::string& group, const std::string& name, const acl_row& it) {
  bool sends = it.direction == egress;
  ovsdb_row row{{{"direction", sends ? "from-lport" : "to-lport"},
                 {"priority", std::to_string(it.priority)},
                 {"action", it.action == acl_action::allow ? "allow-related" : word_of(it.action)},
                 {"match", (sends ? "inport == @" : "outport == @") + group + " && " + it.match}}};
  if (sends) row.columns["options"] = config_map{{"apply-after-lb", "true"}};
  if (!it.log_name.empty()) row.columns.insert({{"log", "true"}, {"name", it.log_name}, {"meter", add_log_meter(to)}});
  to.add_to(group, "acls", northbound::acl, group.substr(to.prefix.size()) + '_' + name, std::move(row));
}

std::string ports_match(const std::string& field, const port_list& ports) {
  std::vector<std::string> terms;
  for (auto [first, last] : ports)
    terms.push_back(first == last ? field + " == " + std::to_string(first)
                                  : std::to_string(first) + " <= " + field + " <= " + std::to_string(last));
  return terms.empty() ? "" : " && (" + joined(terms, " || ") + ')';
}

std::string protocol_match(const acl_rule& rule) {
  if (rule.protocol == 0) return {};
  auto name = protocol_text(rule.protocol);
  auto out = " && " + name + ports_match(name + ".src", rule.source_ports) +
             ports_match(name + ".dst", rule.destination_ports);
  if (rule.icmp_type) out += " && " + name + ".type == " + std::to_string(*rule.icmp_type);
  if (rule.icmp_code) out += " && " + name + ".code == " + std::to_string(*rule.icmp_code);
  return out;
}

std::vector<std::string> prefixes_in(const address_list& list, int family) {
  std::vector<std::string> out;
  for (const auto& range : list)
    if (range.first.family == family) std::ranges::transform(subnets_of(range), std::back_inserter(out), prefix_text);
  return out;
}

class acl_compiler {
public:
  explicit acl_compiler(network_rows& to) : to_{to} {}

  void add_port(const ovn_nic& nic) {
    if (nic.policy == acl_policy{}) return;
    auto join = [&](const std::string& name, const auto& add_rules) {
      bool is_new = !to_.rows.contains(to_.prefix + name);
      auto group = to_.add(northbound::port_group, name);
      to_.insert(group, "ports", to_.names.port(nic.key));
      if (is_new) add_rules(group);
    };
    join("filtered", [&](auto& group) { add_baseline(group); });
    for (auto& acl : nic.policy.acls) join("acl_" + ovn_names::hash(acl), [&](auto& group) { add_rules(group, acl); });
    for (auto direction : {egress, ingress}) {
      auto& fallback = nic.policy.defaults[direction];
      join(word_of(direction) + '_' + word_of(fallback.action) + (fallback.logged ? "_logged" : ""),
           [&](auto& group) { add_default(group, direction, fallback); });
    }
  }

private:
  // The packets of evaluator.cpp's `is_baseline`. OVN itself lets the replies of its DHCP and DNS servers pass.
  void add_baseline(const std::string& group) {
    std::vector<std::string> types;
    for (auto type : baseline_icmp6_types) types.push_back(std::to_string(type));
    auto local = "(igmp || (icmp6 && icmp6.type == {" + joined(types, ", ") + "}))";
    auto allow = [&](const std::string& name, acl_direction direction, const std::string& match) {
      add_acl(to_, group, name, {direction, baseline_priority, acl_action::allow, match});
    };
    allow("multicast_out", egress, "(ip4.mcast || ip6.mcast) && " + local);
    allow("multicast_in", ingress, "(ip4.mcast || ip6.mcast) && " + local);
    allow("advertisement", ingress, "nd_ra && inport == " + in_quotes(to_.router_link));
    for (auto& it : to_.families) {
      bool v4 = it.family == AF_INET;
      auto ip = match_family(it.family), gateway = ip_text(it.gateway);
      auto nearby = '{' + cidr_text(it.subnet()) + (v4 ? "}" : ", fe80::/10}");
      auto servers = to_.setup.resolvers(it);
      servers.push_back(bare(it.gateway));
      allow("local_out_" + ip, egress, ip + ".dst == " + nearby + " && " + local_types(v4, types));
      allow("local_in_" + ip, ingress, ip + ".src == " + nearby + " && " + local_types(v4, types));
      allow("dns_" + ip, egress, ip + ".dst == " + ovn_set(servers) + " && (udp.dst == 53 || tcp.dst == 53)");
      allow("dhcp_" + ip, egress,
            ip + ".dst == {" + gateway +
                (v4 ? ", 255.255.255.255} && udp.dst == 67" : ", ff02::1:2} && udp.dst == 547"));
      if (std::ranges::any_of(to_.setup.listeners,
                              [&](auto& one) { return one.check && one.address.family == it.family; }))
        allow("health_" + ip, egress,
              ip + ".dst == " + ip_text(it.probe_address()) + " && eth.dst == $svc_monitor_mac");
      allow("errors_" + ip, ingress,
            ip + ".src == " + gateway + (v4 ? " && icmp4.type == {3, 11, 12}" : " && icmp6.type == {1, 2, 3, 4}"));
    }
  }

  static std::string local_types(bool v4, const std::vector<std::string>& types) {
    return v4 ? "igmp" : "icmp6.type == {" + joined(types, ", ") + '}';
  }

  // After a live migration, the new chassis does not know the VM's connections. A reset would end them. If their
  // segments are dropped, they go on with the next one that a rule allows.
  void add_default(const std::string& group, acl_direction direction, const acl_policy::fallback& fallback) {
    auto log_name = fallback.logged ? ovn_acl_name{to_.prefix, {}, direction, 0}.text() : "";
    add_acl(to_, group, "default", {direction, default_priority, fallback.action, "ip", log_name});
    if (fallback.action == acl_action::reject)
      add_acl(to_, group, "stray",
              {direction, stray_segment_priority, acl_action::drop, "tcp.flags == 0x10/0x12", log_name});
  }

  void add_rules(const std::string& group, const std::string& acl) {
    for (auto direction : {egress, ingress}) {
      auto& rules = to_.setup.acls.acls.at(acl)[direction];
      for (uint32_t i = 0; i < rules.size(); ++i) {
        auto& rule = rules[i];
        auto name = word_of(direction) + std::to_string(i);
        auto addresses = rule.enabled ? addresses_match(rule) : "";
        if (addresses.empty()) continue;
        add_acl(to_, group, name,
                {direction, rule_priorities[static_cast<size_t>(rule.action)], rule.action,
                 addresses + protocol_match(rule),
                 rule.logged ? ovn_acl_name{to_.prefix, ovn_acl_name::of_acl(acl), direction, i}.text() : ""});
      }
    }
  }

  // Empty: no packet matches.
  std::string addresses_match(const acl_rule& rule) {
    std::vector<std::string> terms;
    for (auto [family, other_icmp] : {std::pair<int, int>{AF_INET, IPPROTO_ICMPV6}, {AF_INET6, IPPROTO_ICMP}}) {
      if (rule.protocol == other_icmp || !covers(rule.source, family) || !covers(rule.destination, family)) continue;
      auto ip = match_family(family), term = ip;
      if (!rule.source.empty()) term += " && " + subject_match(ip + ".src", rule.source, family);
      if (!rule.destination.empty()) term += " && " + subject_match(ip + ".dst", rule.destination, family);
      terms.push_back('(' + term + ')');
    }
    return terms.empty() ? "" : '(' + joined(terms, " || ") + ')';
  }

  // An address set has a row for each family, also without addresses, so that no rule depends on its content.
  static bool has_family(const address_group& part, int family) {
    return part.is_address_set() ||
           std::ranges::any_of(part.addresses, [&](auto& range) { return range.first.family == family; });
  }

  static bool covers(const acl_subject& subject, int family) {
    return subject.empty() || std::ranges::any_of(subject, [&](auto& part) { return has_family(*part, family); });
  }

  std::string subject_match(const std::string& field, const acl_subject& subject, int family) {
    std::vector<std::string> operands;
    for (const auto& part : subject)
      if (has_family(*part, family)) operands.push_back(operand_of(*part, family));
    return field + " == {" + joined(operands, ", ") + '}';
  }

  const std::string& operand_of(const address_group& part, int family) {
    auto& out = operands_[{&part, family}];
    if (!out.empty()) return out;
    if (part.is_address_set())
      return out = '$' + ovn_names{to_.setup.owner, {part.project, part.name}}.prefix + match_family(family);
    auto prefixes = prefixes_in(part.addresses, family);
    if (part.name.empty() && prefixes.size() == 1) return out = prefixes.front();
    auto name = "set_" + ovn_names::hash(part.name.empty() ? joined(prefixes, ",") : part.project + '/' + part.name);
    return out = '$' + to_.add(northbound::address_set, name + '_' + match_family(family), {{{"addresses", prefixes}}});
  }

  network_rows& to_;
  std::map<std::pair<const address_group*, int>, std::string> operands_;
};

} // namespace

std::string ovn_acl_name::text() const {
  return prefix + acl_hash + '_' + word_of(direction)[0] + std::to_string(index);
}

std::optional<ovn_acl_name> ovn_acl_name::parse(std::string_view owner, std::string_view text) {
  auto prefix = ovn_names::prefix_in(owner, text);
  auto parts = split(text.substr(prefix.size()), '_');
  if (prefix.empty() || parts.size() != 2 || parts[1].empty()) return std::nullopt;
  auto index = parse_number<uint32_t>(parts[1].substr(1));
  if (!index) return std::nullopt;
  return ovn_acl_name{prefix, std::string{parts[0]}, parts[1][0] == 'e' ? egress : ingress, *index};
}

wanted_rows address_set_rows(const ovn_names& names, const address_list& addresses) {
  wanted_rows out{names.prefix};
  for (int family : ip_families) {
    auto key = out.add(northbound::address_set, match_family(family));
    out.rows.at(key).columns["addresses"] = prefixes_in(addresses, family);
  }
  return out;
}

void add_acl_rows(network_rows& to) {
  acl_compiler compiler{to};
  for (auto& nic : to.setup.nics) compiler.add_port(nic);
}

} // namespace troupe
