#include "gateway/apply/second_writers.hpp"

#include "actors/config/application.hpp"
#include "actors/messaging/actor_fibers.hpp"
#include "actors/records/members.hpp"
#include "actors/storage/writable_disks.hpp"
#include "messages/config_key.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

#include <algorithm>
#include <filesystem>

namespace troupe {
namespace {

/// An instance as a document declares it, or as it is.
struct service_facts {
  resource_ref of;
  std::string image; // without its tag or digest
  std::vector<std::string> aliases = {};
  device_map disks = {}; // the writable ones
  config_map environment = {};
  bool is_running = false, starts_at_boot = false;
};

service_facts service_facts_of(resource_ref of, const std::string& image, const config_map& config,
                               device_map devices) {
  std::erase_if(devices, [](const auto& one) { return !is_writable_data_disk(one.second); });
  service_facts out{std::move(of), image.substr(0, image.find_first_of(":@")), {}, std::move(devices)};
  if (auto aliases = get(config, "oci.dns.aliases"); !aliases.empty()) out.aliases = words_of(aliases);
  for (const auto& [key, value] : config)
    if (key.starts_with("environment.")) out.environment.emplace(key, value);
  out.starts_at_boot = is_true(get(config, "boot.autostart"));
  return out;
}

service_facts declared_service(const declared_resource& entry) {
  config_map config;
  device_map devices;
  for (const auto& [path, value] : entry.values) {
    if (path[0] == "config" && value.is_string()) config[path.back()] = value.get<std::string>();
    if (path[0] == "devices" && value.is_string()) devices[path[1]][path.back()] = value.get<std::string>();
  }
  const bool has_alias = entry.source.contains("alias") && entry.source["alias"].is_string();
  return service_facts_of(entry.of, has_alias ? entry.source["alias"].get<std::string>() : "", config, devices);
}

/// The applications of the project that stay, although the document does not list them.
outcome<std::vector<service_facts>> other_applications(const api_session& session, const change_set& changes,
                                                       const std::string& project) {
  std::vector<service_facts> out;
  if (changes.includes("create", {"project", "", "/1.0/projects/" + project})) return out;
  const auto url = resource_ref{"instance", project, "/1.0/instances"}.url();
  const auto listed =
      TRY(session.call({"GET", url + (url.find('?') == std::string::npos ? '?' : '&') + "recursion=1"}));
  for (const auto& live : listed.metadata) {
    const resource_ref of{"instance", project, "/1.0/instances/" + live.value("name", "")};
    const auto config = live.value("expanded_config", config_map{});
    if (!is_application(config) || changes.listing_of(of) != nullptr || changes.includes("delete", of)) continue;
    out.push_back(service_facts_of(of, std::string{get(config, "image.oci.reference")}, config,
                                   live.value("expanded_devices", device_map{})));
    out.back().is_running = power_state_of(live) != "stopped";
  }
  return out;
}

/// Empty if there is none.
std::string common_dns_name(const service_facts& one, const service_facts& other) {
  for (const auto& alias : one.aliases)
    if (alias == other.of.name() || std::ranges::count(other.aliases, alias) > 0) return alias;
  return std::ranges::count(other.aliases, one.of.name()) > 0 ? one.of.name() : "";
}

// A service without a network of its stack has no aliases, but its instance is named STACK-SERVICE.
bool is_same_service(const service_facts& one, const service_facts& other) {
  auto last_word = [](const std::string& name) { return name.substr(name.rfind('-') + 1); };
  if (one.image.empty() || one.image != other.image) return false;
  return one.aliases.empty() && other.aliases.empty() ? last_word(one.of.name()) == last_word(other.of.name())
                                                      : !common_dns_name(one, other).empty();
}

// A running instance keeps a directory that is moved, as it is when a stack's directory is renamed.
bool may_have_moved(const api_session& session, const config_map& former, const config_map& disk) {
  const std::filesystem::path from{get(former, "source")}, to{get(disk, "source")};
  if (!from.is_absolute() || from.filename() != to.filename() || get(former, "path") != get(disk, "path") ||
      is_clustered(session.with.db.read()))
    return false;
  auto is_gone = [&]() -> outcome<bool> {
    std::error_code unreadable;
    return std::filesystem::status(from, unreadable).type() == std::filesystem::file_type::not_found;
  };
  return run_blocking(*session.with.long_work, is_gone).value_or(true);
}

/// A source that both write to; empty if there is none.
std::string common_source(const api_session& session, const service_facts& one, const service_facts& other) {
  for (const auto& [name, disk] : one.disks)
    for (const auto& [other_name, former] : other.disks)
      if ((get(disk, "source") == get(former, "source") && get(disk, "pool") == get(former, "pool")) ||
          may_have_moved(session, former, disk))
        return disk.at("source");
  return "";
}

// A stack under a new name has the environment and the directories that it had before. Two stacks of one image that
// share a directory on purpose differ in these. The live environment also has the image's variables.
bool has_own_settings(const api_session& session, const service_facts& started, const service_facts& live) {
  if (!std::ranges::includes(live.environment, started.environment)) return true;
  for (const auto& [name, disk] : started.disks)
    for (const auto& [other_name, other] : live.disks)
      if (is_host_disk(disk) && is_host_disk(other) && get(disk, "path") == get(other, "path") &&
          get(disk, "source") != get(other, "source") && !may_have_moved(session, other, disk))
        return true;
  return false;
}

outcome<void> check_beside_unlisted(const api_session& session, const service_facts& started, bool is_new,
                                    const service_facts& unlisted) {
  if (!unlisted.is_running && !unlisted.starts_at_boot) return {};
  const auto source = is_new ? common_source(session, started, unlisted) : "",
             name = common_dns_name(started, unlisted);
  if (source.empty() && name.empty()) return {};
  return fail(fault::in_use,
              "It would share " + (source.empty() ? "the DNS name " + name : "the data in " + source) + " with \"" +
                  unlisted.of.name() + "\", which the document no longer lists. Replace that instance with --prune. " +
                  "To keep it under the new name, stop it, use `troupe rename`, and apply a Compose file with --adopt");
}

outcome<void> check_beside_foreign(const api_session& session, const service_facts& started,
                                   const service_facts& foreign) {
  if (!foreign.is_running || !is_same_service(started, foreign)) return {};
  const auto source = common_source(session, started, foreign);
  if (source.empty() || has_own_settings(session, started, foreign)) return {};
  return fail(fault::in_use, "The same service runs on the data in " + source + " already, as \"" + foreign.of.name() +
                                 "\". Stop or delete that instance first, or use the former name of the stack. If both "
                                 "are meant to share that directory, give this one another environment");
}

} // namespace

outcome<void> check_no_second_writer(const api_session& session, const change_set& changes) {
  std::map<std::string, std::vector<service_facts>> others; // by project
  for (const auto& one : changes.changes) {
    if (one.action != "start" || changes.includes("stop", one.of)) continue; // a restart adds no writer
    const auto started = declared_service(*changes.listing_of(one.of));
    if (started.disks.empty() && changes.unlisted.empty()) continue;
    const auto& project = one.of.project;
    if (!others.contains(project)) others[project] = TRY(other_applications(session, changes, project));
    for (const auto& other : others[project]) {
      const bool is_unlisted = std::ranges::count(changes.unlisted, other.of.key(), &resource_ref::key) > 0;
      auto good = is_unlisted ? check_beside_unlisted(session, started, changes.includes("create", one.of), other)
                              : check_beside_foreign(session, started, other);
      if (!good) return failure_of(one.of, good.error());
    }
  }
  return {};
}

} // namespace troupe
