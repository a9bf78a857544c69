#include "cli/base/confirm.hpp"
#include "cli/base/interrupt.hpp"
#include "cli/instances/runs.hpp"
#include "cli/list/text.hpp"
#include "cli/remote/image_source.hpp"
#include "cli/remote/registry.hpp"
#include "cli/tasks/task.hpp"
#include "messages/percent.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

#include <iostream>

namespace troupe {
namespace {

using nlohmann::json;

// The server knows the tag, but not the registry's credentials.
outcome<json> update_request(const invocation& call, const remote& on, const json& config) {
  auto seconds = call.text("--timeout").empty() ? 0 : parse_number<uint32_t>(call.text("--timeout"));
  if (!seconds) return call.misuse("--timeout takes a number of seconds");
  json body{{"timeout", *seconds}};
  if (!call.text("IMAGE").empty()) {
    body["source"] = TRY(find_image_source(call, call.text("IMAGE"), on)).source;
  } else if (config.contains("image.oci.server")) {
    body["source"] =
        TRY(registry_source(config.value("image.oci.server", ""), config.value("image.oci.reference", "")));
    body["source"]["certificate"] = config.value("image.oci.certificate", "");
  }
  return body;
}

void print_update(const json& plan, const json& config) {
  json steps;
  for (const auto& step : plan["steps"]) steps[step.value("kind", "")] = step.value("args", json::object());
  auto line = [](const char* title, const std::string& text) {
    if (!text.empty()) std::cout << title << printable(text) << '\n';
  };
  std::vector<std::string> own;
  for (const char* key :
       {"oci.entrypoint", "oci.command", "oci.cwd", "oci.user", "oci.uid", "oci.gid", "environment.PATH"})
    if (config.contains(key)) own.emplace_back(key);
  line("Image: ",
       steps["switch"].value("from", "").substr(0, 12) + " -> " + steps["switch"].value("to", "").substr(0, 12));
  line("Changed defaults: ", steps["switch"].value("changed_defaults", ""));
  line("Your keys that override the image: ", joined(own, ", "));
  line("The root disk is replaced. Its present files stay in the snapshot ", steps["snapshot"].value("name", ""));
  line("New volumes, without the present data: ", steps["switch"].value("new_volumes", ""));
  line("Volumes that a rollback restores: ", steps["snapshot"].value("volumes", ""));
  line("Disks that a rollback does not restore: ", steps["snapshot"].value("other_disks", ""));
  if (steps["snapshot"].value("trash", "") == "false")
    std::cout << "The project's trash cannot hold it, so a rollback discards what the new version has written\n";
  std::cout << (steps.contains("check") ? "The application is restarted, and rolled back if it fails\n"
                                        : "The instance stays stopped, so the new image is not checked\n");
  line("Plan digest: ", plan.value("digest", ""));
}

} // namespace

outcome<void> run_update(const invocation& call) {
  auto there = TRY(find_remote(call, call.text("INSTANCE")));
  const auto& on = there.on;
  const auto path = "/1.0/instances/" + percent_encoded(there.name);
  const auto config = TRY(on.at.get(on.url(path))).value("expanded_config", json::object());
  const auto body = TRY(update_request(call, on, config));
  auto plan = TRY(on.at.change("POST", on.url(path + "/update", "plan=true"), body));
  if (!plan.value("possible", false))
    return fail(fault::invalid, plan.value("/restrictions/0/message"_json_pointer, ""));
  // Whoever may edit the instance can choose it, but it is pulled with the caller's credentials.
  if (call.text("IMAGE").empty() && config.contains("image.oci.server"))
    std::cout << "Source: "
              << printable(config.value("image.oci.server", "") + '/' + config.value("image.oci.reference", ""))
              << '\n';
  const bool is_same = plan["consequences"].empty(), is_done = plan["steps"].empty();
  if (is_same)
    std::cout << there.name << " already has this image"
              << (is_done ? "\n" : "; only the source of its updates changes\n");
  else
    print_update(plan, config);
  if (is_done || call.flag("--dry-run")) return {};
  if (!is_same && !call.flag("--plan")) TRY(confirm(call, "Update " + there.name + '?'));
  interrupt stop;
  auto digest = call.flag("--plan") ? call.text("--plan") : plan.value("digest", "");
  return TRY(task::begin(on, stop, "Updating " + there.name, "POST", on.url(path + "/update"), body, digest))
      .finish_across_restarts()
      .map([](auto&&) {});
}

} // namespace troupe
