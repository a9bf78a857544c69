#include "cli/remote/registry.hpp"

#include "cli/base/child.hpp"
#include "cli/base/interrupt.hpp"
#include "messages/json_text.hpp"
#include "messages/percent.hpp"
#include "messages/try.hpp"
#include "runtime/base/encoding.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/text.hpp"

#include <nlohmann/json.hpp>

namespace troupe {
namespace {

using nlohmann::json;

std::vector<std::string> login_files() {
  auto variable = [](const char* name, const std::string& otherwise = "") {
    const char* value = std::getenv(name);
    return value != nullptr && *value != 0 ? value : otherwise;
  };
  if (auto chosen = variable("REGISTRY_AUTH_FILE"); !chosen.empty()) return {chosen};
  return {variable("XDG_RUNTIME_DIR", "/run") + "/containers/auth.json",
          "/run/containers/" + std::to_string(getuid()) + "/auth.json",
          variable("XDG_CONFIG_HOME", variable("HOME") + "/.config") + "/containers/auth.json",
          variable("DOCKER_CONFIG", variable("HOME") + "/.docker") + "/config.json"};
}

/// HOST[/PATH] of a registry's URL, or of a key in a login file.
std::string login_scope(std::string_view key) {
  if (auto scheme = key.find("://"); scheme != key.npos) key.remove_prefix(scheme + 3);
  if (key.ends_with("/v1/") || key.ends_with("/v2/")) key.remove_suffix(4);
  key = trimmed(key, "/");
  return key == "index.docker.io" || key == "registry-1.docker.io" ? "docker.io" : std::string{key};
}

outcome<std::string> ask_credential_helper(const std::string& helper, const std::string& key) {
  interrupt stop;
  auto program = "docker-credential-" + helper;
  auto ran = TRY(run_child({{"sh", "-c", R"(printf %s "$1" | "$0" get)", program, key}}, stop));
  auto reply = try_parse_json(ran.output);
  if (ran.exit_code == 0 && reply.is_object()) return reply.value("Username", "") + ':' + reply.value("Secret", "");
  if (ran.output.starts_with("credentials not found")) return "";
  return fail(fault::backend_failed, "The program " + program + " has no answer for " + key + ": " + ran.last_errors);
}

/// USER:PASSWORD of the most specific entry; empty if there is none.
outcome<std::string> login_in(const json& file, const std::string& repository) {
  const auto logins = file.value("auths", json::object()), helpers = file.value("credHelpers", json::object());
  std::string key;
  for (const auto* list : {&helpers, &logins})
    for (const auto& each : list->items())
      if (auto scope = login_scope(each.key());
          (repository + '/').starts_with(scope + '/') && scope.size() > login_scope(key).size())
        key = each.key();
  if (key.empty()) return "";
  if (auto stored = logins.value(key, json::object()).value("auth", ""); !stored.empty() && !helpers.contains(key))
    return from_base64(stored).value_or("");
  auto helper = helpers.value(key, file.value("credsStore", ""));
  return helper.empty() ? "" : ask_credential_helper(helper, key);
}

outcome<std::string> find_login(const std::string& repository) {
  for (const auto& path : login_files()) {
    auto text = read_whole_file(path).value_or("");
    try {
      if (auto login = trimmed(text).empty() ? "" : login_in(parse_json(text), repository); login != std::string{})
        return login;
    } catch (const json::exception&) {
      return fail(fault::invalid, "The registry credentials in " + path + " cannot be parsed");
    }
  }
  return "";
}

} // namespace

outcome<json> registry_source(const std::string& server, const std::string& name) {
  json source{{"type", "image"}, {"mode", "pull"}, {"protocol", "oci"}, {"server", server}, {"alias", name}};
  constexpr std::string_view scheme = "https://";
  if (!server.starts_with(scheme) || server.find('@') != server.npos) return source;
  auto login = TRY(find_login(login_scope(server) + '/' + name.substr(0, name.find_first_of(":@"))));
  if (auto colon = login.find(':'); colon != login.npos)
    source["server"] = std::string{server}.insert(scheme.size(), percent_encoded(login.substr(0, colon)) + ':' +
                                                                     percent_encoded(login.substr(colon + 1)) + '@');
  return source;
}

outcome<json> registry_source(std::string_view reference) {
  if (reference.starts_with("//")) reference.remove_prefix(2); // docker://nginx, as skopeo spells it
  std::string first{reference.substr(0, reference.find('/'))};
  if (first == reference || (first.find_first_of(".:") == first.npos && first != "localhost"))
    return registry_source("https://docker.io", std::string{reference});
  return registry_source("https://" + first, std::string{reference.substr(first.size() + 1)});
}

} // namespace troupe
