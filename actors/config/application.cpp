#include "actors/config/application.hpp"

#include "messages/config_key.hpp"
#include "runtime/base/shell_words.hpp"
#include "runtime/base/text.hpp"

#include <csignal>
#include <cstring>

namespace troupe {
namespace {

void add_image_probe(config_map& config) {
  if (!is_true(get(config, "oci.healthcheck", "true"))) return;
  const bool has_own =
      config.contains("health.command") || config.contains("health.http") || config.contains("health.tcp");
  for (const std::string key :
       {"health.exec", "health.interval", "health.timeout", "health.retries", "health.start_period"})
    if (auto value = get(config, "image.oci." + key); !value.empty() && !has_own) config.emplace(key, value);
}

// Incus has the IDs in two keys.
std::string user_with_ids(const config_map& config) {
  auto parts = split(get(config, "image.oci.user"), ':');
  parts.resize(2);
  return std::string{get(config, "oci.uid", parts[0])}.append(":").append(get(config, "oci.gid", parts[1]));
}

} // namespace

void mark_application(config_map& own_config) {
  own_config.erase("volatile.container.oci");
  if (is_application(own_config)) own_config.emplace("volatile.container.oci", "true");
}

config_map with_image_defaults(config_map config) {
  if (!is_application(config)) return config;
  std::erase_if(config, [](auto& entry) { return entry.second.empty(); });
  if (config.contains("oci.entrypoint")) config.erase("image.oci.command");
  for (const std::string key : {"oci.entrypoint", "oci.command", "oci.cwd", "oci.stop_signal"})
    if (auto value = get(config, "image." + key); !value.empty()) config.emplace(key, value);
  config.insert({{"oci.user", user_with_ids(config)}, {"oci.cwd", "/"}, {"oci.stop_signal", "SIGTERM"}});
  add_image_probe(config);
  return config;
}

config_map environment_in(const config_map& config) {
  config_map out;
  for (const auto& each : shell_split(get(config, "image.oci.environment")).value_or(std::vector<std::string>{}))
    if (auto equals = each.find('='); equals != each.npos && equals > 0)
      out[each.substr(0, equals)] = each.substr(equals + 1);
  for (const auto& name : words_of(get(config, "oci.empty_environment"))) out[name] = "";
  for (const auto& [key, value] : config)
    if (key.starts_with("environment.")) out[key.substr(key.find('.') + 1)] = value;
  return out;
}

outcome<std::vector<std::string>> application_command(const config_map& with_defaults) {
  std::vector<std::string> out;
  for (const std::string key : {"oci.entrypoint", "oci.command"}) {
    auto words = shell_split(get(with_defaults, key));
    if (!words) return fail(fault::invalid, "In " + key + ", " + words.error().message);
    if (words->size() != 1 || !words->front().empty()) out.insert(out.end(), words->begin(), words->end());
  }
  if (out.empty()) return fail(fault::invalid, "The image names no program; set oci.command");
  return out;
}

std::optional<int> parse_signal(std::string_view name) {
  auto word = upper(trimmed(name));
  if (word.starts_with("SIG")) word.erase(0, 3);
  for (int number = 1; number <= SIGRTMAX; ++number) {
    const char* known = number == SIGRTMIN ? "RTMIN" : number == SIGRTMAX ? "RTMAX" : sigabbrev_np(number);
    if (word == std::to_string(number) || (known != nullptr && word == known)) return number;
    if (number >= SIGRTMIN &&
        (word == "RTMIN+" + std::to_string(number - SIGRTMIN) || word == "RTMAX-" + std::to_string(SIGRTMAX - number)))
      return number;
  }
  return std::nullopt;
}

std::string changed_command_key(const config_map& before, const config_map& after) {
  for (const char* key : {"health.command", "health.exec", "oci.entrypoint", "oci.command", "image.oci.entrypoint",
                          "image.oci.command", "image.oci.health.exec"})
    if (auto value = get(after, key); !value.empty() && value != get(before, key)) return key;
  return {};
}

} // namespace troupe
