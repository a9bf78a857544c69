#include "actors/records/caller.hpp"

#include "messages/config_map.hpp"

namespace troupe {
namespace {

constexpr size_t shown_digits = 12; // of a certificate's fingerprint, as lists of them show

std::string caller_named(std::string_view protocol, std::string_view username) {
  if (protocol == "internal") return {};
  return std::string{protocol}.append("/").append(username.substr(0, protocol == "tls" ? shown_digits : username.npos));
}

} // namespace

std::string_view protocol_name(schema::Principal::Protocol protocol) {
  constexpr std::string_view names[] = {"unix", "tls", "oidc", "cluster", "internal", "bearer"};
  auto at = static_cast<size_t>(protocol);
  return at < std::size(names) ? names[at] : "internal";
}

std::string caller_name(const principal& who) { return caller_named(who.protocol, who.username); }

std::string caller_name(schema::Principal::Reader who) {
  return caller_named(protocol_name(who.getProtocol()), view(who.getUsername()));
}

} // namespace troupe
