#include "backends/image/oci/image_config.hpp"

#include "backends/image/remote/foreign_json.hpp"
#include "messages/architecture_table.hpp"
#include "messages/json_read.hpp"
#include "messages/time.hpp"
#include "messages/try.hpp"
#include "runtime/base/shell_words.hpp"
#include "runtime/base/text.hpp"

#include <filesystem>
#include <set>

namespace troupe::oci {
namespace {

constexpr size_t properties_bytes_max = 128 << 10, volumes_max = 32;

tl::unexpected<error> bad_config(const std::string& why) { return fail(fault::invalid, "The image's config " + why); }

outcome<std::vector<std::string>> strings_at(const json& object, const char* name) {
  std::vector<std::string> out;
  for (const auto& each : part(object, name)) {
    if (!each.is_string() || each.get_ref<const std::string&>().find('\0') != std::string::npos)
      return bad_config("has a field " + std::string{name} + " that is not a list of strings");
    out.push_back(each.get<std::string>());
  }
  return out;
}

std::vector<std::string> keys_at(const json& object, const char* name) {
  std::vector<std::string> out;
  if (const auto& set = part(object, name); set.is_object())
    for (const auto& each : set.items()) out.push_back(each.key());
  return out;
}

outcome<std::string> volume_paths(const std::vector<std::string>& declared) {
  std::set<std::string> paths;
  for (const auto& each : declared) {
    auto path = '/' + std::string{trimmed(std::filesystem::path{'/' + each}.lexically_normal().string(), "/")};
    if (path == "/" || !is_plain_line(path)) return bad_config("has a volume with an invalid path");
    paths.insert(path);
  }
  if (paths.size() > volumes_max) return bad_config("has more than 32 volumes");
  return shell_joined({paths.begin(), paths.end()});
}

outcome<void> add_health_check(config_map& to, const json& check) {
  auto test = TRY(strings_at(check, "Test"));
  if (test.empty() || test[0] == "NONE") return {};
  if (test.size() < 2 || (test[0] != "CMD" && test[0] != "CMD-SHELL"))
    return bad_config("has an unknown kind of health check");
  std::vector<std::string> command{test.begin() + 1, test.end()};
  if (test[0] == "CMD-SHELL") command = {"/bin/sh", "-c", joined(command, " ")};
  to["oci.health.exec"] = shell_joined(command);
  auto bounded = [](uint64_t value, uint64_t usual, uint64_t most) {
    return std::to_string(value == 0 ? usual : std::min(value, most));
  };
  auto seconds = [&](const char* name) { return (number(check, name) + second_ns - 1) / second_ns; };
  to["oci.health.interval"] = bounded(seconds("Interval"), 30, 86400);
  to["oci.health.timeout"] = bounded(seconds("Timeout"), 30, 60);
  to["oci.health.start_period"] = bounded(seconds("StartPeriod"), 0, 86400);
  to["oci.health.retries"] = bounded(number(check, "Retries"), 3, 1000);
  return {};
}

outcome<config_map> finished_properties(config_map properties) {
  std::erase_if(properties, [](auto& entry) { return entry.second.empty(); });
  size_t bytes = 0;
  for (auto& [key, value] : properties) bytes += value.size();
  if (bytes > properties_bytes_max) return fail(fault::too_large, "The image's command and environment exceed 128 KiB");
  properties["type"] = "oci";
  return properties;
}

outcome<config_map> properties_of(const json& run) {
  config_map out{{"oci.user", word(run, "User")},
                 {"oci.cwd", word(run, "WorkingDir")},
                 {"oci.stop_signal", word(run, "StopSignal")},
                 {"oci.ports", joined(keys_at(run, "ExposedPorts"), ",")}};
  if (part(run, "User").is_string() && part(run, "User") != out["oci.user"]) return bad_config("has an invalid user");
  if (!is_plain_line(out["oci.ports"])) out.erase("oci.ports"); // only for information
  for (auto [key, field] :
       {std::pair{"oci.entrypoint", "Entrypoint"}, {"oci.command", "Cmd"}, {"oci.environment", "Env"}})
    out[key] = shell_joined(TRY(strings_at(run, field)));
  out["oci.volumes"] = TRY(volume_paths(keys_at(run, "Volumes")));
  TRY(add_health_check(out, part(run, "Healthcheck")));
  return finished_properties(std::move(out));
}

} // namespace

outcome<message<schema::ImageMetadata>> metadata_of(std::string_view config, const std::string& digest) {
  const auto image = parse_json_text(config).value_or(json{});
  if (word(image, "os") != "linux") return bad_config("is not that of a Linux image");
  auto named = word(image, "architecture");
  std::string architecture{canonical_architecture(named == "arm" && word(image, "variant") == "v7" ? "armv7" : named)};
  if (architecture.empty()) return bad_config("names no architecture");
  auto properties = TRY(properties_of(part(image, "config")));
  properties.insert({{"oci.digest", "sha256:" + digest}, {"architecture", architecture}, {"description", "OCI image"}});
  return message<schema::ImageMetadata>::make([&](schema::ImageMetadata::Builder out) {
    out.setArchitecture(architecture);
    out.setCreationDate(std::max<int64_t>(1, from_rfc3339(word(image, "created")).value_or(0) / second_ns));
    fill(out.initProperties(static_cast<unsigned>(properties.size())), properties);
  });
}

outcome<config_map> properties_of_bundle(std::string_view config) {
  const auto bundle = parse_json_text(config).value_or(json{});
  const auto &process = part(bundle, "process"), &user = part(process, "user");
  if (!process.is_object()) return fail(fault::invalid, "The container's config.json describes no process");
  config_map out{{"oci.user", std::to_string(number(user, "uid")) + ':' + std::to_string(number(user, "gid"))},
                 {"oci.cwd", word(process, "cwd")},
                 {"oci.stop_signal", word(part(bundle, "annotations"), "org.opencontainers.image.stopSignal")}};
  out["oci.command"] = shell_joined(TRY(strings_at(process, "args")));
  out["oci.environment"] = shell_joined(TRY(strings_at(process, "env")));
  return finished_properties(std::move(out));
}

} // namespace troupe::oci
