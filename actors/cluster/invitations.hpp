#pragma once

#include "actors/cluster/members.hpp"

namespace troupe {

// Join tokens, and how a server that has one becomes a member in the cluster's records.

/// When a token of now ends, in ns; 0: never.
int64_t token_expiry(const snapshot& records);
/// As LXD's clients read it, but for the secret.
begin_live join_token_operation(const snapshot& records, const invite_member& request, int64_t expires_at);
/// It takes the place of an earlier one for that name.
batch invitation_of(const invite_member& request, const std::string& operation, const std::string& secret,
                    int64_t expires_at);
/// Empty: there is none for that name.
std::string operation_of_invitation(const snapshot& records, std::string_view name);

/// `lxd init` shows the secret first, and joins without it later: the server's certificate takes the secret's place.
outcome<batch> plan_introduction(const snapshot& records, const std::string& secret, const std::string& fingerprint);
bool is_introduced(const snapshot& records, const std::string& fingerprint);

/// The new member's record. `shown`: fingerprint of the certificate with which the server asks.
outcome<batch> plan_admission(const snapshot& records, const header& head, schema::JoinRequest::Reader request,
                              const std::string& shown);

/// Whether the secret, or the certificate, is that of an invitation.
bool is_invited(const snapshot& records, const std::string& secret, const std::string& fingerprint);
/// Whether it has the form of a token's secret. Otherwise it can only be the trust password.
bool is_token_secret(std::string_view secret);
/// Invites the server with that certificate, which has given the trust password.
outcome<batch> plan_password_invitation(const snapshot& records, const std::string& name,
                                        const std::string& fingerprint);
bool has_expired(const snapshot& records, std::string_view name);

} // namespace troupe
