#include "actors/config/health_probes.hpp"

#include "messages/try.hpp"
#include "net/cidr.hpp"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

outcome<network_probe> probe_target(std::string_view host, std::string_view port) {
  auto number = parse_number<uint16_t>(port).value_or(0);
  if (number == 0) return fail(fault::invalid, "its port must be a number from 1 to 65535");
  std::string address{host.empty() || lower(host) == "localhost" ? "127.0.0.1" : trimmed(host, "[]")};
  if (!parse_ip(address) || (address.find(':') != std::string::npos && !host.starts_with('[')))
    return fail(fault::invalid, "its host must be localhost, an IPv4 address, or an IPv6 address in brackets");
  return network_probe{address, number};
}

} // namespace

outcome<network_probe> parse_tcp_probe(std::string_view value) {
  value = trimmed(value);
  auto colon = value.rfind(':');
  return probe_target(colon == std::string_view::npos ? "" : value.substr(0, colon), value.substr(colon + 1));
}

outcome<network_probe> parse_http_probe(std::string_view value) {
  constexpr std::string_view scheme = "http://";
  value = trimmed(value);
  if (!lower(value).starts_with(scheme))
    return fail(fault::invalid, "it must be like http://localhost:8080/path; for HTTPS, use health.command");
  if (value.size() > 2048 || std::ranges::any_of(value, [](unsigned char c) { return c <= ' ' || c >= 0x7f; }))
    return fail(fault::invalid, "it must be at most 2,048 ASCII characters without spaces; percent-encode others");
  value = value.substr(0, value.find('#')).substr(scheme.size());
  std::string host{value.substr(0, value.find_first_of("/?"))}, path{value.substr(host.size())};
  bool has_port = host.find(':') != std::string::npos && !host.ends_with(']');
  auto out = TRY(parse_tcp_probe(has_port ? host : host + ":80"));
  out.request = "GET " + (path.starts_with('/') ? path : '/' + path) +
                " HTTP/1.1\r\nHost: " + (host.empty() || host.starts_with(':') ? "localhost" : "") + host +
                "\r\nUser-Agent: troupe-probe\r\nAccept: */*\r\nConnection: close\r\n\r\n";
  return out;
}

outcome<void> check_http_reply(std::string_view reply) {
  auto status =
      reply.starts_with("HTTP/") ? parse_number<unsigned>(reply.substr(reply.find(' ') + 1, 3)) : std::nullopt;
  if (!status) return fail(fault::backend_failed, "The reply is not HTTP");
  return *status >= 200 && *status < 400 ? outcome<void>{}
                                         : fail(fault::backend_failed, "HTTP status " + std::to_string(*status));
}

} // namespace troupe
