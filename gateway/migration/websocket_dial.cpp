#include "gateway/migration/websocket_dial.hpp"

#include "actors/images/remote_place.hpp"
#include "actors/records/members.hpp"
#include "actors/records/project_shares.hpp"
#include "backends/web/public_address.hpp"
#include "backends/web/web_url.hpp"
#include "gateway/http/http_context.hpp"
#include "gateway/http/http_exchange.hpp"
#include "messages/try.hpp"
#include "runtime/base/certificate.hpp"
#include "runtime/base/sha256.hpp"

#include <algorithm>
#include <netdb.h>
#include <poll.h>
#include <sys/socket.h>

namespace troupe {
namespace {

constexpr std::chrono::seconds dial_patience{10};

error unreachable(const remote_operation& where) {
  return {fault::backend_failed, "The other server cannot be reached at " + where.host + ":" + where.port +
                                     ", or is not the one whose certificate was given"};
}

bool all_of(std::string_view text, std::string_view more) {
  return !text.empty() && std::all_of(text.begin(), text.end(), [&](unsigned char c) {
    return std::isalnum(c) || more.find(static_cast<char>(c)) != more.npos;
  });
}

/// A connected socket, or -1.
unique_fd connect_to(const addrinfo& place, std::chrono::steady_clock::time_point until) {
  unique_fd socket{::socket(place.ai_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0)};
  if (!socket) return socket;
  if (::connect(socket.get(), place.ai_addr, place.ai_addrlen) != 0) {
    if (errno != EINPROGRESS) return {};
    auto left = std::chrono::ceil<std::chrono::milliseconds>(until - std::chrono::steady_clock::now());
    pollfd wait{socket.get(), POLLOUT, 0};
    int why = 0;
    socklen_t size = sizeof why;
    if (left.count() <= 0 || ::poll(&wait, 1, static_cast<int>(left.count())) != 1 ||
        getsockopt(socket.get(), SOL_SOCKET, SO_ERROR, &why, &size) != 0 || why != 0)
      return {};
  }
  tune_dialed(socket);
  return socket;
}

std::string authority_of(const remote_operation& where) {
  return (where.host.find(':') == std::string::npos ? where.host : '[' + where.host + ']') + ':' + where.port;
}

// The name is resolved once, so the address that is checked is the one that is connected to.
outcome<unique_fd> connect_to(const remote_operation& where, std::chrono::steady_clock::time_point until) {
  addrinfo wanted{}, *found = nullptr;
  wanted.ai_socktype = SOCK_STREAM;
  wanted.ai_flags = AI_NUMERICSERV;
  if (getaddrinfo(where.host.c_str(), where.port.c_str(), &wanted, &found) != 0)
    return tl::unexpected{unreachable(where)};
  std::unique_ptr<addrinfo, decltype(&freeaddrinfo)> all{found, freeaddrinfo};
  bool has_allowed_address = false;
  for (auto* one = all.get(); one; one = one->ai_next) {
    if (where.public_only && !is_public_address(one->ai_addr)) continue;
    has_allowed_address = true;
    if (auto socket = connect_to(*one, until)) return {std::move(socket)};
  }
  if (has_allowed_address) return tl::unexpected{unreachable(where)};
  return fail(fault::forbidden, "The server " + authority_of(where) +
                                    " does not have a public address; let it connect instead (--mode=push or "
                                    "--mode=pull), or have it listed in the "
                                    "project's restricted.images.servers");
}

} // namespace

outcome<remote_operation> read_remote(std::string_view url, std::string_view pem) {
  constexpr std::string_view scheme = "https://", place = "/1.0/operations/";
  auto refuse = [] { return fail(fault::invalid, "The operation must be https://HOST:PORT/1.0/operations/ID"); };
  if (!url.starts_with(scheme)) return refuse();
  url.remove_prefix(scheme.size());
  auto slash = url.find('/');
  if (slash == url.npos) return refuse();
  auto authority = url.substr(0, slash), path = url.substr(slash);
  if (!path.starts_with(place) || !all_of(path.substr(place.size()), "-") || path.size() > 200) return refuse();
  remote_operation out;
  out.path = path;
  out.port = "443";
  auto bracket = authority.rfind(']');
  auto colon = authority.rfind(':');
  if (colon != authority.npos && (bracket == authority.npos || colon > bracket)) {
    out.port = authority.substr(colon + 1);
    authority = authority.substr(0, colon);
  }
  if (authority.starts_with('[') && authority.ends_with(']')) authority = authority.substr(1, authority.size() - 2);
  out.host = authority;
  bool is_port = out.port.size() <= 5 && all_of(out.port, "") &&
                 std::all_of(out.port.begin(), out.port.end(), [](unsigned char c) { return std::isdigit(c); });
  if (!is_port || out.host.size() > 255 || !all_of(out.host, "-.:%")) return refuse();
  auto shown = parse_certificate(pem);
  if (!shown) return fail(fault::invalid, "The certificate of the other server cannot be parsed");
  out.certificate = shown->der;
  return out;
}

void restrict_to_project(remote_operation& where, const snapshot& records, const principal& who,
                         const std::string& project) {
  if (!is_tenant(who)) return;
  const auto server = web_authority(authority_of(where));
  auto is_that_server = [&](const member_facts& one) { return web_authority(one.address) == server; };
  where.public_only =
      needs_public_address(records, project, server) && std::ranges::none_of(all_members(records), is_that_server);
}

websocket_dialer::websocket_dialer(loop& on) : on_{on}, context_{on}, client_{tls_identity::make_client()} {}

outcome<std::shared_ptr<websocket>> websocket_dialer::dial(const remote_operation& where, const std::string& secret) {
  if (secret.size() > 512 || !all_of(secret, "-_"))
    return fail(fault::invalid, "A secret must consist of letters and digits");
  auto until = std::chrono::steady_clock::now() + dial_patience;
  auto socket = std::make_shared<unique_fd>(TRY(connect_to(where, until)));
  if (!client_) return tl::unexpected{unreachable(where)};
  auto result = std::make_shared<std::promise<std::shared_ptr<websocket>>>();
  auto coming = result->get_future();
  auto shaken = [host = authority_of(where), target = where.path + "/websocket?secret=" + secret,
                 result](std::unique_ptr<http_stream> stream) {
    open_websocket(std::move(stream), host, target, dial_patience,
                   [result](std::shared_ptr<websocket> made) { result->set_value(std::move(made)); });
  };
  on_.post([context = context_.get(), client = client_, fingerprint = sha256_hex(where.certificate), socket, shaken] {
    dial_tls(context, std::move(*socket), client, fingerprint, dial_patience, shaken);
  });
  if (coming.wait_for(2 * dial_patience) != std::future_status::ready) return tl::unexpected{unreachable(where)};
  auto made = coming.get();
  if (!made) return tl::unexpected{unreachable(where)};
  return made;
}

} // namespace troupe
