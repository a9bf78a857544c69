#pragma once

#include "actors/access/identities.hpp"
#include "gateway/trust/door.hpp"
#include "messages/envelope.hpp"
#include "messages/rights.hpp"

#include <nlohmann/json.hpp>
#include <string>

namespace troupe {

class tls_listeners;

// What REST and the bus do alike about identities.

/// not_found: there is no such way to authenticate.
outcome<void> check_authentication_method(std::string_view method);
std::string key_of_identity(const identity_record& record);
bool may_view_identity(const principal& who, std::string_view key);
/// Everybody may ask for his own by its id: it tells less than identities/current does.
bool is_view_of_oneself(const principal& who, std::string_view entitlement, const entity& thing);

/// By its id or name, as find_identity (on a blocking thread); not_found also for what the caller has not that right
/// on.
outcome<identity_record> named_identity(const principal& who, const snapshot& records, const std::string& method,
                                        const std::string& name, std::string_view entitlement);
/// The key of the one that is to be changed. invalid: it is a certificate of the trust store, and changed as that.
outcome<std::string> key_of_identity_to_change(const principal& who, const snapshot& records, const std::string& method,
                                               const std::string& name, std::string_view entitlement);

identity_record tls_identity_of(schema::IdentitiesTlsPost::Reader post);

outcome<identity_record> bearer_identity_of(schema::IdentitiesBearerPost::Reader post);

struct token_issue {
  change_identity change;
  std::string token = {}; // valid once the change is committed
};
/// A new token for the bearer identity `names` (METHOD, ID or name), or without `expiry` the end of its token. Blocks.
outcome<token_issue> plan_bearer_token(const std::shared_ptr<const header>& head, const services& with,
                                       tls_listeners& listeners, const std::vector<std::string>& names,
                                       const std::optional<std::string>& expiry);

/// An identity that waits for somebody to bring its token. Only `token` has the secret: its hash is what is kept.
struct pending_identity {
  identity_record record;
  std::string id;
  nlohmann::json token; // as LXD's clients know it
};
/// May have to make a key: on a blocking thread.
outcome<pending_identity> make_pending_identity(const snapshot& records, tls_listeners& listeners,
                                                schema::IdentitiesTlsPost::Reader post);

} // namespace troupe
