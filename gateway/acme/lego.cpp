#include "gateway/acme/lego.hpp"

#include "actors/config/server_keys.hpp"
#include "messages/try.hpp"
#include "runtime/base/host_programs.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

constexpr const char* lego_result_name = "server";

std::vector<std::string> lego_environment(const config_map& settings) {
  std::vector<std::string> out{"PATH=/usr/local/bin:/usr/bin:/bin"};
  for (auto [name, key] : {std::pair{"HTTP_PROXY=", "core.proxy_http"},
                           {"HTTPS_PROXY=", "core.proxy_https"},
                           {"NO_PROXY=", "core.proxy_ignore_hosts"}})
    if (auto value = get(settings, key); !value.empty()) out.push_back(name + std::string{value});
  for (auto line : split(get(settings, "acme.provider.environment"), '\n'))
    if (!trimmed(line).empty()) out.emplace_back(trimmed(line));
  return out;
}

} // namespace

config_map acme_settings(const snapshot& records) {
  config_map out;
  for (const auto& row : server_keys())
    if (matches_key("acme. core.proxy_*", row.key)) out.emplace(row.key, server_text(records, row.key));
  return out;
}

bool wants_acme(const config_map& settings) {
  return !get(settings, "acme.domain").empty() && !get(settings, "acme.email").empty() &&
         is_true(get(settings, "acme.agree_tos"));
}

bool is_current_certificate(const std::string& pem, const config_map& settings) {
  auto parsed = parse_certificate(pem);
  if (!parsed || parsed->valid_until - now_seconds() < (parsed->valid_until - parsed->valid_from) / 3) return false;
  // The server's self-signed certificate has the host's name, which may be the domain.
  if (parsed->common_name.starts_with("root@")) return false;
  return std::ranges::all_of(words_of(lower(get(settings, "acme.domain"))),
                             [&](const std::string& name) { return std::ranges::count(parsed->dns_names, name) > 0; });
}

outcome<child_spec> lego_command(const config_map& settings, const std::string& directory) {
  auto program = find_program("lego");
  if (program.empty()) return fail(fault::unsupported, "ACME needs the program lego; install the package of that name");
  auto option = [&](const char* name, const char* key) { return name + std::string{get(settings, key)}; };
  std::vector<std::string> words{program,
                                 "--accept-tos",
                                 "--path=" + directory,
                                 std::string{"--filename="} + lego_result_name,
                                 option("--email=", "acme.email"),
                                 option("--server=", "acme.ca_url")};
  for (const auto& domain : words_of(lower(get(settings, "acme.domain")))) words.push_back("--domains=" + domain);
  if (get(settings, "acme.challenge") == "DNS-01") {
    words.push_back(option("--dns=", "acme.provider"));
    for (const auto& one : words_of(get(settings, "acme.provider.resolvers")))
      words.push_back("--dns.resolvers=" + one);
  } else {
    words.insert(words.end(), {"--http", option("--http.port=", "acme.http.port")});
  }
  words.emplace_back("run");
  return child_spec{.command = words, .environment = lego_environment(settings), .die_with_daemon = true};
}

outcome<key_pair> read_lego_result(const std::string& directory) {
  auto stem = directory + "/certificates/" + lego_result_name;
  auto chain = TRY(read_whole_file(stem + ".crt"));
  return key_pair{chain, TRY(read_whole_file(stem + ".key"))};
}

} // namespace troupe
