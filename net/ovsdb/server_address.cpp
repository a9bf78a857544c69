#include "net/ovsdb/server_address.hpp"

#include "net/cidr.hpp"
#include "net/names.hpp"
#include "runtime/base/text.hpp"

#include <sys/un.h>

namespace troupe {
namespace {

std::optional<ovsdb_address> parse_host_and_port(ovsdb_address out, std::string_view rest) {
  auto colon = rest.rfind(':');
  if (colon != rest.npos && !rest.ends_with(']')) {
    out.port = parse_number<uint16_t>(rest.substr(colon + 1)).value_or(0);
    rest = rest.substr(0, colon);
  }
  bool in_brackets = rest.starts_with('[') && rest.ends_with(']');
  out.host = in_brackets ? rest.substr(1, rest.size() - 2) : rest;
  bool is_valid = in_brackets ? parse_ip(out.host, AF_INET6).has_value() : is_domain(out.host);
  return is_valid && out.port != 0 ? std::optional{out} : std::nullopt;
}

std::optional<ovsdb_address> parse_ovsdb_address(const std::string& text, uint16_t default_port) {
  auto method = lower(text.substr(0, text.find(':') + 1)), rest = text.substr(method.size());
  if (method == "unix:" && rest.starts_with('/') && rest.size() < sizeof(sockaddr_un::sun_path))
    return ovsdb_address{ovsdb_address::unix_socket, rest, 0, text};
  if (method != "tcp:" && method != "ssl:") return std::nullopt;
  return parse_host_and_port({method == "tcp:" ? ovsdb_address::tcp : ovsdb_address::tls, {}, default_port, text},
                             rest);
}

} // namespace

outcome<std::vector<ovsdb_address>> parse_ovsdb_addresses(std::string_view list, uint16_t default_port) {
  constexpr size_t servers_max = 64;
  std::vector<ovsdb_address> out;
  for (auto& word : words_of(list)) {
    if (word.empty()) continue;
    auto address = parse_ovsdb_address(word, default_port);
    if (!address)
      return fail(fault::invalid, '"' + word.substr(0, 200) + "\" is not unix:/PATH, tcp:HOST:PORT or ssl:HOST:PORT");
    out.push_back(std::move(*address));
  }
  if (out.empty() || out.size() > servers_max)
    return fail(fault::invalid, "The list must have 1 to " + std::to_string(servers_max) + " servers");
  return out;
}

std::string ovsdb_endpoint::text() const {
  std::string out;
  for (auto& server : servers) out += (out.empty() ? "" : ",") + server.text;
  return out;
}

} // namespace troupe
