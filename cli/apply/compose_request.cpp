#include "cli/apply/compose_request.hpp"

#include "cli/base/fields.hpp"
#include "cli/list/text.hpp"
#include "cli/remote/chosen_server.hpp"
#include "messages/config_key.hpp"
#include "messages/config_map.hpp"
#include "messages/try.hpp"

#include <filesystem>
#include <iostream>
#include <unistd.h>

namespace troupe {

using nlohmann::json;

namespace {

compose::options compose_options(const invocation& call) {
  compose::options out{call.text("--name"), call.all("--env-file"), call.all("--profile")};
  for (char** at = environ; *at != nullptr; ++at) {
    std::string_view entry{*at};
    if (auto end = entry.find('='); end != entry.npos)
      out.environment.emplace(entry.substr(0, end), entry.substr(end + 1));
  }
  return out;
}

outcome<compose::destination> compose_destination(const remote& on) {
  compose::destination out{.is_local = !on.at.http().where().socket.empty()};
  out.knows_origin = has_word(listed(TRY(on.at.get(on.url("/1.0"))), "api_extensions", " "), "troupe_apply_origin");
  if (!on.project.empty() && on.project != "default") {
    auto project = TRY(on.at.get("/1.0/projects/" + percent_encoded(on.project)));
    out.project = on.project;
    out.allows_aliases =
        !is_true(config_of(project, "restricted")) || config_of(project, "restricted.containers.lowlevel") == "allow";
    out.inherits_networks = !is_true(config_of(project, "features.networks"));
    out.inherits_volumes = !is_true(config_of(project, "features.storage.volumes"));
  }
  auto profile = TRY(on.at.get(on.url("/1.0/profiles/default")));
  for (const auto& [name, device] : profile["devices"].items()) {
    if (text_of(device, "type") == "nic") out.profile_nics.push_back(name);
    if (text_of(device, "type") == "disk" && text_of(device, "path") == "/") out.pool = text_of(device, "pool");
  }
  for (auto volumes = TRY(on.at.get(on.url("/1.0/storage-volumes/custom", "recursion=1"))); const auto& each : volumes)
    out.pools_of_volumes[text_of(each, "name")].insert(text_of(each, "pool"));
  if (out.pool.empty()) return fail(fault::invalid, "A Compose file needs a root disk in the profile \"default\"");
  return out;
}

outcome<void> report_findings(const invocation& call, const compose::findings& found) {
  for (const auto& line : found.warnings) std::cerr << "Warning: " << printable(line) << '\n';
  for (const auto& line : found.unsupported) std::cerr << "Unsupported: " << printable(line) << '\n';
  if (found.unsupported.empty() || call.flag("--ignore-unsupported")) return {};
  return fail(fault::unsupported, "The application may not work without the unsupported keys. Change the file, or "
                                  "continue without them with --ignore-unsupported");
}

// Names such as `container_name: db` are not chosen with the server's other instances in mind.
outcome<void> refuse_adopted_instances(const json& plan) {
  constexpr std::string_view prefix = "/1.0/instances/";
  for (const auto& url : plan.value("adopted", std::vector<std::string>{}))
    if (url.starts_with(prefix))
      return fail(
          fault::already_exists,
          "The instance \"" + url.substr(0, url.find('?')).substr(prefix.size()) +
              "\" exists and is not part of this stack; change container_name or --name, or take it over with --adopt");
  return {};
}

outcome<void> create_bind_sources(const std::set<std::string>& directories) {
  for (const auto& path : directories) {
    std::error_code problem;
    std::filesystem::create_directories(path, problem);
    if (problem) return fail(fault::invalid, "Cannot create " + path + " for a bind mount: " + problem.message());
  }
  return {};
}

} // namespace

outcome<change_request> compose_request(const invocation& call, const std::vector<input_file>& files) {
  for (const auto& file : files)
    if (std::ranges::count(call.all("--file"), file.path) == 0)
      return call.misuse(
          "Compose files cannot be read from a directory, because their order matters; name each with -f");
  auto on = TRY(chosen_server(call));
  auto stack = TRY(compose::convert(files, compose_options(call), TRY(compose_destination(on))));
  for (const char* ending : {".override.yaml", ".override.yml"})
    if (auto beside = std::filesystem::path{files[0].path}.replace_extension(ending);
        files.size() == 1 && access(beside.c_str(), F_OK) == 0)
      stack.found.warnings.insert(beside.string() + ": it is read only if another -f names it");
  TRY(report_findings(call, stack.found));
  return change_request{std::move(on),
                        "/1.0/apply",
                        {{"document", stack.document}},
                        [adopts = call.flag("--adopt")](const json& plan) {
                          return adopts ? outcome<void>{} : refuse_adopted_instances(plan);
                        },
                        [missing = stack.missing_directories] { return create_bind_sources(missing); }};
}

} // namespace troupe
