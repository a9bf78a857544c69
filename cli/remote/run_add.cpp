#include "cli/base/arriving_file.hpp"
#include "cli/base/interrupt.hpp"
#include "cli/base/self_signed.hpp"
#include "cli/http/tls_connection.hpp"
#include "cli/remote/configuration.hpp"
#include "cli/remote/join_token.hpp"
#include "cli/remote/remote.hpp"
#include "cli/remote/runs.hpp"
#include "cli/remote/tokens.hpp"
#include "messages/try.hpp"

#include <filesystem>
#include <iostream>
#include <termios.h>
#include <unistd.h>

namespace troupe {

using nlohmann::json;
namespace fs = std::filesystem;

namespace {

/// What the user wants, from one or two words.
struct addition {
  remote_entry entry;
  std::string secret;                 // token or password to join with
  std::string fingerprint;            // that the server must have; empty: the user is asked
  std::vector<std::string> addresses; // to try in this order
};

std::string host_of(const std::string& address) {
  auto begin = address.find("://");
  auto host = address.substr(begin == std::string::npos ? 0 : begin + 3);
  host = host.substr(0, host.find('/'));
  auto colon = host.rfind(':');
  if (colon != std::string::npos && host.find(']', colon) == std::string::npos) host.resize(colon);
  std::erase_if(host, [](char c) { return c == '[' || c == ']'; });
  return host.find(':') == std::string::npos ? host : ""; // a name has no colon
}

/// With scheme and port, as the stock client stores it.
std::string full_address(std::string address) {
  if (address.starts_with("unix:")) return address;
  if (address.find("://") == std::string::npos) {
    bool bare_v6 = std::count(address.begin(), address.end(), ':') > 1 && !address.starts_with('[');
    address = "https://" + (bare_v6 ? "[" + address + "]" : address);
  }
  while (address.ends_with('/') && !address.ends_with("//")) address.pop_back();
  auto rest = address.substr(address.find("://") + 3);
  bool has_port = rest.find(':', rest.rfind(']') == std::string::npos ? 0 : rest.rfind(']')) != std::string::npos;
  return has_port || rest.find('/') != std::string::npos ? address : address + ":8443";
}

outcome<addition> understand(const invocation& call) {
  addition out;
  auto address = call.text("ADDRESS").empty() ? call.text("REMOTE") : call.text("ADDRESS");
  out.entry.name = call.text("ADDRESS").empty() ? "" : call.text("REMOTE");
  out.entry.protocol = call.text("--protocol");
  out.entry.is_public = call.flag("--public");
  out.secret = call.text("--password");
  if (call.text("--auth-type") == "oidc") out.entry.auth_type = "oidc";
  if (auto& project = call.text("--project"); !project.empty()) out.entry.project = project;
  if (auto token = read_join_token(address)) {
    out.secret = address;
    out.fingerprint = token->fingerprint;
    for (auto& each : token->addresses) out.addresses.push_back(full_address(each));
    if (out.addresses.empty()) return fail(fault::invalid, "The token contains no server address");
  } else if (out.entry.has_only_images()) {
    if (!address.starts_with("https://"))
      return call.misuse("An image server needs an https:// address, not \"" + address + "\"");
    out.entry.is_public = true;
    out.addresses.push_back(address);
  } else {
    if (address.starts_with("http://")) return call.misuse("A server address must use https://, not http://");
    out.addresses.push_back(full_address(address));
  }
  if (out.entry.name.empty()) out.entry.name = host_of(out.addresses.front());
  if (out.entry.name.empty() || out.entry.name.find_first_of(":/") != std::string::npos)
    return call.misuse("The remote needs a name without : and /: troupe remote add NAME ADDRESS-OR-TOKEN");
  return out;
}

/// What is typed stays unseen.
outcome<std::string> ask_secret(const std::string& question) {
  if (!isatty(STDIN_FILENO)) return std::string{};
  std::cerr << question << std::flush;
  termios before{};
  tcgetattr(STDIN_FILENO, &before);
  auto hidden = before;
  hidden.c_lflag &= ~static_cast<tcflag_t>(ECHO);
  tcsetattr(STDIN_FILENO, TCSAFLUSH, &hidden);
  std::string typed;
  std::getline(std::cin, typed);
  tcsetattr(STDIN_FILENO, TCSAFLUSH, &before);
  std::cerr << '\n';
  return typed;
}

bool user_accepts(const shown_certificate& shown) {
  std::cerr << "Certificate fingerprint: " << shown.fingerprint << "\nok (y/n/[fingerprint])? " << std::flush;
  std::string answer;
  std::getline(std::cin, answer);
  return answer == "y" || answer == "yes" || answer == shown.fingerprint;
}

/// Stores the server's certificate unless an authority vouches for it.
outcome<void> accept_certificate(const invocation& call, const client_configuration& known, const addition& wish,
                                 const endpoint& at) {
  auto shown = TRY(look_at_certificate(at, nullptr));
  if (!wish.fingerprint.empty() && shown.fingerprint != wish.fingerprint)
    return fail(fault::forbidden, "The token does not belong to the server at " + at.text());
  if (shown.vouched_for) return {};
  if (wish.fingerprint.empty() && !call.flag("--accept-certificate") && !user_accepts(shown))
    return fail(fault::cancelled,
                "The certificate of " + at.text() +
                    " was not accepted, so the remote was not added; in scripts, use --accept-certificate or a token");
  std::error_code problem;
  fs::create_directories(known.folder() + "/servercerts", problem);
  return replace_file(known.folder() + "/servercerts", wish.entry.name + ".crt", shown.pem);
}

outcome<void> want_own_certificate(const client_configuration& known) {
  auto lock = lock_configuration(known.folder()); // two at once must not make halves of two certificates
  if (!lock) return tl::unexpected{lock.error()};
  std::error_code unseen;
  if (fs::exists(known.client_certificate(), unseen)) return {};
  const char* user = std::getenv("USER");
  certificate_options options{(user && *user ? user : "user") + ("@" + host_name()), "troupe", "clientAuth", ""};
  return write_self_signed(known.folder(), "client", options);
}

outcome<void> join(const server& at, addition& wish) {
  auto about = TRY(at.get("/1.0"));
  if (about.value("auth", "") == "trusted") return {};
  if (wish.secret.empty()) {
    auto typed = TRY(ask_secret("Token or trust password of " + wish.entry.name + ": "));
    wish.secret = typed;
  }
  if (wish.secret.empty())
    return fail(fault::forbidden, "The server does not trust this client: create a token there (troupe config trust "
                                  "add --name NAME), then run troupe remote add " +
                                      wish.entry.name + " TOKEN");
  auto abilities = about.value("api_extensions", json::array());
  bool has_tokens = std::find(abilities.begin(), abilities.end(), "explicit_trust_token") != abilities.end();
  json body{{"type", "client"}, {has_tokens && read_join_token(wish.secret) ? "trust_token" : "password", wish.secret}};
  auto done = at.change("POST", "/1.0/certificates", body);
  if (done) return {};
  if (done.error().code != fault::forbidden) return tl::unexpected{done.error()};
  return fail(
      fault::forbidden,
      "The token or password was refused by " + at.http().where().text() +
          ": it is wrong, already used or expired. Create a new token there: troupe config trust add --name NAME");
}

/// Starts a new login, whatever tokens are stored.
outcome<void> log_in(endpoint at, const client_configuration& known) {
  at.tokens = nullptr;
  auto methods = TRY(server{at}.get("/1.0")).value("auth_methods", json::array());
  if (std::ranges::count(methods, json("oidc")) == 0)
    return fail(fault::forbidden, "The server at " + at.text() + " has no OIDC login: its oidc.issuer is not set");
  std::error_code none;
  fs::remove(known.oidc_tokens(at.remote), none);
  at.tokens = oidc_tokens_of(known, at.remote, true);
  if (TRY(server{at}.get("/1.0")).value("auth", "") == "trusted") return {};
  return fail(fault::forbidden, "The server at " + at.text() + " does not accept the login");
}

/// Tries one address; what it stores of a server that does not take us is removed again.
outcome<void> add_at(const invocation& call, const client_configuration& known, addition& wish) {
  auto at = endpoint_of(known, wish.entry, call.dir);
  if (!at) return tl::unexpected{at.error()};
  if (at->socket.empty()) TRY(accept_certificate(call, known, wish, *at));
  at = endpoint_of(known, wish.entry, call.dir); // now with the server's certificate
  auto done = wish.entry.is_public             ? server{*at}.get("/1.0").map([](auto&&) {})
              : wish.entry.auth_type == "oidc" ? log_in(*at, known)
                                               : join(server{*at}, wish);
  std::error_code none;
  if (!done) fs::remove(known.server_certificate(wish.entry.name), none);
  return done;
}

tl::unexpected<error> already_there(const remote_entry& entry) {
  return fail(fault::already_exists, "The remote \"" + entry.name + "\" already exists, at " + entry.address +
                                         ". To replace it: troupe remote remove " + entry.name);
}

/// Scripts for older clients add image servers such as "ubuntu-minimal" that are built in now.
bool repeats_built_in(const addition& wish, const remote_entry& there) {
  return there.is_built_in && there.protocol == "simplestreams" && wish.entry.protocol == there.protocol &&
         full_address(wish.addresses.front()) == there.address;
}

} // namespace

outcome<void> run_remote_login(const invocation& call) {
  auto known = TRY(client_configuration::load());
  auto entry = TRY(known.find(split_name(call.text("REMOTE") + ":").remote));
  if (entry.auth_type != "oidc")
    return fail(fault::invalid, "The remote \"" + entry.name + "\" was not added with --auth-type oidc");
  return log_in(TRY(endpoint_of(known, entry, call.dir)), known);
}

outcome<void> run_remote_add(const invocation& call) {
  auto wish = TRY(understand(call));
  auto known = TRY(client_configuration::load());
  auto& entry = wish.entry;
  if (auto there = known.find(entry.name); there && !repeats_built_in(wish, *there)) return already_there(*there);
  outcome<void> done;
  if (!entry.has_only_images()) {
    if (!entry.is_public && entry.auth_type != "oidc") TRY(want_own_certificate(known));
    for (auto& address : wish.addresses) {
      entry.address = address;
      done = add_at(call, known, wish);
      if (done || done.error().code == fault::forbidden || done.error().code == fault::cancelled) break;
    }
  } else {
    entry.address = wish.addresses.front();
  }
  if (!done) return done;
  if (entry.protocol == "lxd" && !entry.is_public && entry.address.starts_with("https://") && entry.auth_type.empty())
    entry.auth_type = "tls";
  return client_configuration::update([&](client_configuration& now) -> outcome<void> {
    if (auto there = now.find(entry.name); there && !repeats_built_in(wish, *there))
      return already_there(*there); // meanwhile
    now.put(entry);
    return {};
  });
}

} // namespace troupe
