#include "cli/ui/gate.hpp"

#include "cli/cluster/form/passphrase.hpp"
#include "cli/ui/own_answers.hpp"
#include "cli/web/address.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

#include <algorithm>
#include <openssl/crypto.h>
#include <sstream>

namespace troupe {
namespace {

constexpr size_t secret_letters = 40, name_letters = 16;
constexpr std::chrono::minutes link_time{10};
constexpr std::string_view link_target = "/ui/?token=";
constexpr const char* remedy = "open a new link; `troupe ui` prints one when Enter is pressed in its terminal";

bool is_same_secret(std::string_view a, std::string_view b) {
  return a.size() == b.size() && CRYPTO_memcmp(a.data(), b.data(), a.size()) == 0;
}

} // namespace

outcome<std::unique_ptr<relay_gate>> relay_gate::make(const std::string& port) {
  auto host = random_letters(name_letters), name = random_letters(name_letters), value = random_letters(secret_letters);
  for (auto* each : {&host, &name, &value})
    if (!*each) return tl::unexpected{each->error()};
  auto out = std::make_unique<relay_gate>();
  out->port_ = port;
  out->host_ = "troupe-" + *host + ".localhost";
  out->cookie_ = "troupe-" + *name + '=' + *value;
  return out;
}

outcome<std::string> relay_gate::new_link(moment now) { return add_ticket(host_, std::nullopt, now); }

outcome<std::string> relay_gate::new_link_for(uid_t user, moment now) { return add_ticket("127.0.0.1", user, now); }

outcome<std::string> relay_gate::add_ticket(const std::string& host, std::optional<uid_t> only_for, moment now) {
  auto secret = TRY(random_letters(secret_letters));
  std::lock_guard guard{lock_};
  tickets_.push_back({secret, now + link_time, only_for});
  return "http://" + host + ':' + port_ + std::string{link_target} + secret;
}

std::optional<relay_gate::ticket> relay_gate::take_ticket(std::string_view secret, moment now, const sender& sent_by) {
  std::lock_guard guard{lock_};
  std::erase_if(tickets_, [&](auto& each) { return each.ends <= now; });
  auto found = std::ranges::find_if(tickets_, [&](auto& each) { return is_same_secret(each.secret, secret); });
  if (found == tickets_.end() || (found->only_for && found->only_for != sent_by())) return std::nullopt;
  auto out = std::move(*found);
  tickets_.erase(found);
  return out;
}

std::string relay_gate::redeem(const message_head& request, std::string_view secret, moment now,
                               const sender& sent_by) {
  auto taken = take_ticket(secret, now, sent_by);
  if (taken && taken->only_for) {
    auto link = new_link(now);
    return link ? redirect_to(*link) : refusal_of(request, 503, link.error().message);
  }
  if (taken || has_cookie(request)) return way_to_ui(200, "Troupe", cookie_ + "; Path=/; HttpOnly; SameSite=Strict");
  // The browser may have the cookie all the same, and have held it back from a click on another site.
  return way_to_ui(403, "This link has been used, or is older than ten minutes.", "");
}

/// Any port, for `ssh -L`. Another name is that of a site which has pointed it here.
bool relay_gate::is_own_host(const std::string& authority) const {
  auto [host, port] = split_address(authority, "80");
  return is_port(port) && (is_same_secret(host, host_) || host == "localhost" || host == "127.0.0.1" || host == "::1");
}

bool relay_gate::has_cookie(const message_head& request) const {
  for (auto header : request.all("cookie")) {
    std::istringstream cookies{std::string{header}};
    for (std::string one; std::getline(cookies >> std::ws, one, ';');)
      if (is_same_secret(one, cookie_)) return true;
  }
  return false;
}

std::optional<std::string> relay_gate::judge(const message_head& request, moment now, const sender& sent_by) {
  auto hosts = request.all("host");
  auto host = hosts.size() == 1 ? lower(hosts.front()) : std::string{};
  if (!is_own_host(host) || !request.target.starts_with('/'))
    return refusal_of(request, 403, "This relay accepts only the host name in its link, localhost and 127.0.0.1");
  for (auto origin : request.all("origin"))
    if (lower(origin) != "http://" + host) return refusal_of(request, 403, "Requests from this origin are not allowed");
  if (request.method == "GET" && request.target.starts_with(link_target))
    return redeem(request, std::string_view{request.target}.substr(link_target.size()), now, sent_by);
  if (has_cookie(request)) return std::nullopt;
  return refusal_of(request, 403, std::string{"This browser has not logged in with a valid link: "} + remedy);
}

} // namespace troupe
