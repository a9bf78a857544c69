#include "cli/http/proxy_settings.hpp"

#include "cli/text/subnet.hpp"
#include "cli/text/words.hpp"
#include "messages/percent.hpp"

#include <algorithm>
#include <cstdlib>
#include <tuple>

namespace troupe {
namespace {

std::string first_variable(std::initializer_list<const char*> names) {
  for (auto* name : names)
    if (const char* value = std::getenv(name); value && *value) return value;
  return {};
}

/// "host:80", "[::1]:80", "host" or "::1" as a host and a port, which may be empty.
std::pair<std::string, std::string> host_and_optional_port(std::string_view text) {
  auto colon = text.rfind(':');
  bool has_port = colon != text.npos && (text.find(':') == colon || (colon > 0 && text[colon - 1] == ']'));
  auto host = has_port ? text.substr(0, colon) : text;
  if (host.starts_with('[') && host.ends_with(']')) host = host.substr(1, host.size() - 2);
  return {std::string{host}, std::string{has_port ? text.substr(colon + 1) : ""}};
}

/// People also write a password's % without encoding it.
std::string decoded_credential(std::string_view text) { return percent_decoded(text).value_or(std::string{text}); }

bool in_subnet(const std::string& host, std::string_view text) {
  auto range = subnet::parse(text);
  return range && range->contains(host);
}

bool is_listed(const std::string& host, const std::string& entry) {
  if (entry == "*") return true;
  auto name = host_and_optional_port(entry).first;
  if (in_subnet(host, name)) return true;
  name.erase(0, name.find_first_not_of("*."));
  return !name.empty() && (host == name || host.ends_with("." + name));
}

} // namespace

std::string proxy_server::text() const {
  return (socks ? "socks5://" : "http://") + (host.find(':') == host.npos ? host : "[" + host + "]") + ":" + port;
}

outcome<proxy_server> parse_proxy(std::string_view url) {
  proxy_server out;
  if (auto end = url.find("://"); end != url.npos) {
    auto scheme = lower(url.substr(0, end));
    out.socks = scheme == "socks5" || scheme == "socks5h";
    if (!out.socks && scheme != "http")
      return fail(fault::unsupported, "HTTPS_PROXY has the scheme " + scheme + "://; use http:// or socks5://");
    url.remove_prefix(end + 3);
  }
  if (auto at = url.rfind('@'); at != url.npos) {
    auto colon = std::min(at, url.find(':'));
    out.user = decoded_credential(url.substr(0, colon));
    if (colon < at) out.password = decoded_credential(url.substr(colon + 1, at - colon - 1));
    url.remove_prefix(at + 1);
  }
  std::tie(out.host, out.port) = host_and_optional_port(url.substr(0, url.find('/')));
  if (out.port.empty()) out.port = out.socks ? "1080" : "80";
  if (out.host.empty() || out.port.find_first_not_of("0123456789") != std::string::npos)
    return fail(fault::invalid, "HTTPS_PROXY is not a URL like http://proxy.example:3128");
  return out;
}

bool bypasses_proxy(std::string_view host, std::string_view no_proxy) {
  auto name = lower(host);
  if (name == "localhost" || in_subnet(name, "127.0.0.0/8") || in_subnet(name, "::1")) return true;
  return std::ranges::any_of(comma_list(lower(no_proxy)), [&](auto& entry) { return is_listed(name, entry); });
}

outcome<std::optional<proxy_server>> proxy_for(const endpoint& where) {
  auto url = first_variable({"HTTPS_PROXY", "https_proxy"});
  if (url.empty() || bypasses_proxy(where.host, first_variable({"NO_PROXY", "no_proxy"}))) return std::nullopt;
  return parse_proxy(url).map([](proxy_server found) { return std::optional{std::move(found)}; });
}

} // namespace troupe
