#include "actors/networks/dependent_kinds.hpp"
#include "actors/projects/firewall_share.hpp"
#include "actors/records/names.hpp"
#include "actors/records/network_records.hpp"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

// A rule without a state is enabled, and lists are stored without spaces.
void normalize_rule(schema::NetworkAclRule::Builder rule) {
  auto compact = [](capnp::Text::Reader list) { return joined(words_of(trimmed(view(list))), ","); };
  auto given = rule.asReader();
  if (given.getState().size() == 0) rule.setState("enabled");
  rule.setSource(compact(given.getSource()));
  rule.setDestination(compact(given.getDestination()));
  rule.setSourcePort(compact(given.getSourcePort()));
  rule.setDestinationPort(compact(given.getDestinationPort()));
}

// Of a rule that is valid: the records of its address sets, ACLs and peers.
references subjects_of(const std::string& project, schema::NetworkAcl::Reader acl) {
  references out;
  for (auto rules : {acl.getEgress(), acl.getIngress()})
    for (auto rule : rules)
      for (auto list : {rule.getSource(), rule.getDestination()})
        for (auto& item : words_of(view(list)))
          if (item.starts_with('$'))
            out.both(network_tables().address_sets, in_project(project, item.substr(1)));
          else if (auto peer = peer_in_subject(item); !peer.empty())
            out.both(network_tables().peers, in_project(project, peer));
          else if (is_acl_name(item))
            out.both(network_tables().acls, in_project(project, item));
  return out;
}

outcome<void> check_rules(capnp::List<schema::NetworkAclRule>::Reader rules, acl_direction direction) {
  std::map<std::vector<std::string_view>, unsigned> seen;
  for (unsigned i = 0; i < rules.size(); ++i) {
    auto rule = rules[i];
    TRY(check_text("description", view(rule.getDescription())));
    std::vector<std::string_view> fields;
    for (auto field : capnp::Schema::from<schema::NetworkAclRule>().getFields())
      fields.push_back(view(capnp::toDynamic(rule).get(field).as<capnp::Text>()));
    if (auto [at, is_new] = seen.emplace(std::move(fields), i); !is_new)
      return fail(fault::invalid, "Invalid " + word_of(direction) + " rule " + std::to_string(i + 1) +
                                      ": it is a duplicate of rule " + std::to_string(at->second + 1));
  }
  return {};
}

outcome<void> validate_acl(resource_change& change) {
  TRY(check_user_config(change));
  auto acl = change.after.as<schema::NetworkAcl>();
  for (auto rules : {acl.getEgress(), acl.getIngress()})
    for (auto rule : rules) normalize_rule(rule);
  subject_reader names_only{[&](const std::string& name) -> outcome<address_list> {
    if (auto peer = peer_in_subject(name);
        !peer.empty() && !change.records.get(network_tables().peers, in_project(change.id.project, peer)))
      return fail(fault::invalid, "network peer " + peer + " does not exist");
    bool is_set = name.starts_with('$');
    auto key = in_project(change.id.project, name.substr(is_set ? 1 : 0));
    if (name.starts_with('@') || name == change.name() ||
        change.records.get(is_set ? network_tables().address_sets : network_tables().acls, key))
      return address_list{};
    return fail(fault::invalid, (is_set ? "address set " : "ACL ") + name + " does not exist");
  }};
  TRY(parse_acl(acl, names_only));
  TRY(check_rules(acl.getEgress(), egress));
  return check_rules(acl.getIngress(), ingress);
}

outcome<void> check_acl_name(const resource_change& change) {
  if (is_acl_name(change.new_name())) return {};
  return fail(fault::invalid,
              "The name of a network ACL has 1 to 63 letters, digits and hyphens, and starts with a letter");
}

// Nothing uses an ACL that is created, renamed or deleted.
outcome<void> apply_acl_change(resource_change& change) {
  TRY(keep_firewall_share(change));
  return change.updates() ? apply_dependent(change) : outcome<void>{};
}

references references_of_acl(expander&, std::string_view key, std::string_view bytes) {
  return message<schema::NetworkAcl>::from_bytes(bytes).read(
      [&](auto acl) { return subjects_of(network_id::of_key(key).project, acl); });
}

} // namespace

resource_hooks network_acl_hooks() {
  return {
      .spec = capnp::Schema::from<schema::NetworkAcl>(),
      .post = capnp::Schema::from<schema::NetworkAcl>(),
      .put = capnp::Schema::from<schema::NetworkAclPut>(),
      .example =
          R"({"name": "web", "ingress": [{"action": "allow", "protocol": "tcp", "destination_port": "80,443", "state": "enabled"}]})",
      .validate_name = check_acl_name,
      .validate = validate_acl,
      .apply = apply_acl_change,
      .names = references_of_acl,
      .held = {network_tables().acls, network_tables().address_sets, network_tables().peers},
      .on_all_members = true,
      .blocks = true};
}

} // namespace troupe
