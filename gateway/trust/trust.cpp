#include "gateway/trust/trust.hpp"

#include "actors/access/certificates.hpp"
#include "actors/access/rights_cache.hpp"
#include "actors/config/server_keys.hpp"
#include "actors/records/project_homes.hpp"
#include "gateway/trust/door.hpp"

namespace troupe {
namespace {

trust level_of(schema::Certificate::Reader record) {
  if (view(record.getType()) == "metrics") return trust::metrics;
  return record.getRestricted() ? trust::restricted : trust::full;
}

// A UID may have been given to another user since, or mean another one on another cluster member.
caller unprivileged_caller(uint32_t uid, const snapshot& records) {
  caller out{unix_principal(uid), {}};
  auto project = project_of_user(uid);
  bool is_own = get(project_config(records, project), project_owner_key) == out.who.username;
  out.who.level = is_own ? trust::restricted : trust::none;
  if (is_own) out.who.projects = {project};
  return out;
}

rights_cache& known_rights() {
  static rights_cache all;
  return all;
}

} // namespace

void give_groups(principal& who, const snapshot& records, const identity_record& identity) {
  who.level = trust::granted;
  who.groups = effective_groups(records, identity);
  give_rights(who, records);
}

void give_rights(principal& who, const snapshot& records) { who.given = known_rights().of(records, who.groups); }

caller caller_of(const http_peer& peer, const snapshot& records) {
  if (peer.is_unprivileged) return unprivileged_caller(peer.uid, records);
  if (peer.address.empty()) return {unix_principal(peer.uid), {}};
  caller out{{"", "tls", peer.address, ~0u, trust::none}, {}};
  if (!peer.shown) return out;
  if (auto good = judge_client_certificate(*peer.shown, now_seconds()); !good) {
    out.doubt = good.error().message;
    return out;
  }
  if (!peer.vouched) {
    out.doubt = "The certificate is not signed by the server's CA, or is revoked";
    return out;
  }
  auto record = load<schema::Certificate>(records, table::certificates, peer.shown->fingerprint);
  auto identity = load<schema::Identity>(records, table::identities, identity_key("tls", peer.shown->fingerprint));
  bool by_authority = server_flag(records, "core.trust_ca_certificates") && peer.has_authority;
  if (!record && !identity && !by_authority) {
    out.doubt = "The certificate is not known";
    return out;
  }
  out.who.username = peer.shown->fingerprint;
  out.until = peer.shown->valid_until + 1;
  out.who.level = trust::full;
  if (identity && !record) give_groups(out.who, records, *identity);
  if (record)
    record->read([&](schema::Certificate::Reader c) {
      out.who.level = level_of(c);
      out.who.projects = to_vector(c.getProjects());
      if (out.who.level == trust::metrics && !c.getRestricted()) out.who.projects = {std::string{every_project}};
    });
  return out;
}

} // namespace troupe
