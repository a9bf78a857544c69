#include "actors/cluster/invitations.hpp"

#include "actors/access/certificates.hpp"
#include "actors/cluster/member_change.hpp"
#include "actors/cluster/membership.hpp"
#include "actors/config/server_keys.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/records/location.hpp"
#include "actors/records/member_parts.hpp"
#include "messages/far_time.hpp"
#include "messages/json_text.hpp"
#include "runtime/base/certificate.hpp"

#include <nlohmann/json.hpp>

namespace troupe {
namespace {

using invitation_record = message<schema::Invitation>;

constexpr const char* last_member_key = "last member"; // in table::cluster_facts: the highest id that was given
constexpr size_t members_max = 250;
constexpr int64_t password_invitation_seconds = 3600; // `lxd init` asks its questions in between

/// The name that the secret, or the certificate that has taken its place, is good for.
outcome<std::string> invited_name(const snapshot& records, const std::string& secret, const std::string& fingerprint) {
  if (secret == listed_secret)
    return fail(fault::forbidden, "This token comes from list-tokens and has no secret. A token is shown only once; "
                                  "create a new one with \"cluster add\"");
  for (auto& name : keys_of(records, table::invitations)) {
    bool fits = load<schema::Invitation>(records, table::invitations, name)->read([&](schema::Invitation::Reader it) {
      if (it.getExpiresAt() != 0 && it.getExpiresAt() < now_ns()) return false;
      auto issuer = find_member(records, member_in_id(view(it.getOperation())));
      if (it.getOperation().size() > 0 && (!issuer || !issuer->online)) return false; // it could not be revoked now
      auto token = issuer ? load<schema::Operation>(records, table::operations, view(it.getOperation())) : std::nullopt;
      if (token && is_over(state_of(*token))) return false; // it was revoked, and the invitation is about to go
      return it.getShownBy().size() > 0 ? view(it.getShownBy()) == fingerprint
                                        : view(it.getSecretHash()) == etag_of(secret);
    });
    if (fits) return name;
  }
  return fail(fault::forbidden,
              "The join token is not valid: it was used, was revoked or has expired, or its member is offline");
}

outcome<void> check_newcomer(const snapshot& records, schema::JoinRequest::Reader request) {
  if (auto good = check_new_member_name(records, text(request.getName())); !good) return good;
  auto address = member_address(view(request.getAddress()));
  if (!address) return tl::unexpected{address.error()};
  auto all = all_members(records);
  if (all.size() >= members_max) return fail(fault::too_large, "A cluster can have at most 250 members");
  auto lowest = UINT32_MAX;
  for (auto& one : all) {
    if (one.address == *address || one.fingerprint == view(request.getFingerprint()))
      return fail(fault::already_exists, "Cluster member \"" + one.name + "\" already exists at " + one.address);
    lowest = std::min(lowest, one.record.read([](auto m) { return m.getFormat(); }));
  }
  if (request.getFormat() >= lowest) return {};
  return fail(fault::unsupported, "The server's release is older than that of every member; upgrade it first");
}

outcome<void> add_member_config(batch& into, const snapshot& records, member_id id,
                                schema::JoinRequest::Reader request) {
  std::map<record_key, config_map> parts;
  for (auto one : request.getMemberConfig()) {
    auto entity = text(one.getEntity()), name = text(one.getName()), key = text(one.getKey());
    if (one.getValue().size() == 0) continue;
    auto thing =
        entity == "network" ? record_key{table::networks, in_project("default", name)} : record_key{table::pools, name};
    if ((entity != "network" && entity != "storage-pool") || name.empty() || !records.get(thing.first, thing.second))
      return fail(fault::invalid, "The cluster has no " + entity + " \"" + name + '"');
    if (!is_member_key(thing.first, key))
      return fail(fault::invalid, "Config key \"" + key + "\" is the same on all members");
    parts[thing][key] = text(one.getValue());
  }
  for (auto& [thing, config] : parts) into.writes.push_back(put_part(location_of_member(id), thing, {}, config));
  return {};
}

} // namespace

int64_t token_expiry(const snapshot& records) {
  auto now = now_seconds(), end = later_by(now, server_text(records, "cluster.join_token_expiry")).value_or(now);
  return end == now ? 0 : time_of_seconds(end);
}

begin_live join_token_operation(const snapshot& records, const invite_member& request, int64_t expires_at) {
  constexpr size_t addresses_max = 5; // people copy the token
  std::vector<std::string> addresses;
  for (auto& one : all_members(records))
    if (one.online) addresses.insert(one.id == own_member(records) ? addresses.begin() : addresses.end(), one.address);
  addresses.resize(std::min(addresses.size(), addresses_max));
  auto head = std::make_shared<header>(*request.head);
  head->project.clear();
  begin_live live;
  live.type = schema::Operation::Class::TOKEN;
  live.kind = "cluster.token";
  live.description = "Cluster join token";
  live.entity = "cluster-member/" + request.name;
  live.head = std::move(head);
  live.metadata = dump_json(nlohmann::json{
      {"serverName", request.name},
      {"secret", listed_secret},
      {"fingerprint", parse_certificate(cluster_certificate(records)).value_or(certificate{}).fingerprint},
      {"addresses", addresses},
      {"expiresAt", to_rfc3339(expires_at)}});
  return live;
}

batch invitation_of(const invite_member& request, const std::string& operation, const std::string& secret,
                    int64_t expires_at) {
  auto record = invitation_record::make([&](schema::Invitation::Builder it) {
    it.setSecretHash(etag_of(secret));
    it.setExpiresAt(expires_at);
    it.setOperation(operation);
  });
  return {{},
          {put(table::invitations, request.name, record)},
          {member_event(*request.head, request.name, "cluster-token-created")}};
}

std::string operation_of_invitation(const snapshot& records, std::string_view name) {
  auto record = load<schema::Invitation>(records, table::invitations, name);
  return record ? record->read([](auto it) { return text(it.getOperation()); }) : std::string{};
}

outcome<batch> plan_introduction(const snapshot& records, const std::string& secret, const std::string& fingerprint) {
  auto name = invited_name(records, secret, fingerprint);
  if (!name) return tl::unexpected{name.error()};
  auto record = changed(*load<schema::Invitation>(records, table::invitations, *name),
                        [&](schema::Invitation::Builder it) { it.setShownBy(fingerprint); });
  return batch{{unchanged(records, table::invitations, *name)}, {put(table::invitations, *name, record)}};
}

outcome<batch> plan_password_invitation(const snapshot& records, const std::string& name,
                                        const std::string& fingerprint) {
  if (auto good = check_new_member_name(records, name); !good) return tl::unexpected{good.error()};
  batch out;
  if (auto earlier = invited_name(records, {}, fingerprint)) out.writes.push_back(erase(table::invitations, *earlier));
  out.writes.push_back(put(table::invitations, name, invitation_record::make([&](schema::Invitation::Builder it) {
                             it.setExpiresAt(now_ns() + password_invitation_seconds * second_ns);
                             it.setShownBy(fingerprint);
                           })));
  return out;
}

bool has_expired(const snapshot& records, std::string_view name) {
  auto record = load<schema::Invitation>(records, table::invitations, name);
  return !record || record->read([](auto it) { return it.getExpiresAt() != 0 && it.getExpiresAt() < now_ns(); });
}

bool is_token_secret(std::string_view secret) {
  return secret == listed_secret ||
         (secret.size() == 64 && secret.find_first_not_of("0123456789abcdef") == secret.npos);
}

bool is_invited(const snapshot& records, const std::string& secret, const std::string& fingerprint) {
  return invited_name(records, secret, fingerprint).has_value();
}

bool is_introduced(const snapshot& records, const std::string& fingerprint) {
  return invited_name(records, {}, fingerprint).has_value();
}

outcome<batch> plan_admission(const snapshot& records, const header& head, schema::JoinRequest::Reader request,
                              const std::string& shown) {
  auto name = invited_name(records, text(request.getSecret()), shown);
  if (!name) return tl::unexpected{name.error()};
  if (*name != view(request.getName()))
    return fail(fault::invalid, "The join token is for a member named \"" + *name + '"');
  if (auto good = check_newcomer(records, request); !good) return tl::unexpected{good.error()};
  auto id = member_at(records.get(table::cluster_facts, last_member_key).value_or("")) + 1;
  batch out{{unchanged(records, table::invitations, *name), unchanged(records, table::cluster_facts, last_member_key)},
            {erase(table::invitations, *name),
             {table::cluster_facts, last_member_key, std::to_string(id)},
             put(table::members, location_of_member(id), new_member(id, request, member_state::JOINING))},
            {member_event(head, *name, "cluster-member-added")}};
  out.writes.push_back(instance_count(location_of_member(id), 0));
  mark_roster(out, records);
  if (auto good = add_member_config(out, records, id, request); !good) return tl::unexpected{good.error()};
  return out;
}

} // namespace troupe
