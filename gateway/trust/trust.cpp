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

/// False: it has none. `is_signed`: by the server's CA.
bool give_certificate_rights(principal& who, const snapshot& records, const std::string& fingerprint, bool is_signed) {
  auto record = load<schema::Certificate>(records, table::certificates, fingerprint);
  auto identity = load<schema::Identity>(records, table::identities, identity_key("tls", fingerprint));
  if (!record && !identity && !(is_signed && server_flag(records, "core.trust_ca_certificates"))) return false;
  who.level = trust::full;
  if (identity && !record) give_groups(who, records, *identity);
  if (record)
    record->read([&](schema::Certificate::Reader c) {
      who.level = level_of(c);
      who.projects = to_vector(c.getProjects());
      if (who.level == trust::metrics && !c.getRestricted()) who.projects = {std::string{every_project}};
    });
  return true;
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
  if (!give_certificate_rights(out.who, records, peer.shown->fingerprint, peer.has_authority)) {
    out.doubt = "The certificate is not known";
    return out;
  }
  out.who.username = peer.shown->fingerprint;
  out.until = peer.shown->valid_until + 1;
  return out;
}

outcome<principal> with_current_permissions(principal who, const snapshot& records) {
  auto revoked = fail(fault::forbidden, "The client is no longer trusted");
  if (who.protocol == "tls") {
    if (!give_certificate_rights(who, records, who.username, who.level == trust::full)) return revoked;
  } else if (who.protocol == "oidc" || who.protocol == "bearer") {
    auto identity = load<schema::Identity>(records, table::identities, identity_key(who.protocol, who.username));
    auto has_token = [](auto i) { return i.getTokenHash().size() > 0 && i.getTokenExpiresAt() > now_seconds(); };
    if (!identity || (who.protocol == "bearer" && !identity->read(has_token))) return revoked;
    give_groups(who, records, *identity);
  } else if (who.level == trust::restricted) {
    if (get(project_config(records, project_of_user(who.uid)), project_owner_key) != who.username) return revoked;
  }
  return who;
}

} // namespace troupe
