#include "cli/apply/commands.hpp"
#include "cli/apply/compose_request.hpp"
#include "cli/apply/document_files.hpp"
#include "cli/apply/plan.hpp"
#include "cli/base/fields.hpp"
#include "cli/list/output.hpp"
#include "cli/remote/chosen_server.hpp"
#include "cli/remote/configuration.hpp"
#include "cli/remote/image_source.hpp"
#include "messages/try.hpp"

#include <filesystem>
#include <iostream>

namespace troupe {

using nlohmann::json;

namespace {

/// Only the client knows what the remote in "images:debian/12" is.
outcome<void> resolve_remote_images(const invocation& call, const remote& to, json& document) {
  if (!document.contains("instances") || !document["instances"].is_array()) return {};
  for (auto& instance : document["instances"]) {
    auto image = text_of(instance, "image");
    if (!split_name(image).has_remote || instance.contains("source")) continue;
    instance["source"] = TRY(find_image_source(call, image, to)).source;
    instance.erase("image");
  }
  return {};
}

outcome<change_request> request_of_files(const invocation& call) {
  const auto& paths = call.all("--file");
  if (paths.empty()) return call.misuse("--file is missing: YAML or JSON file; - for stdin");
  auto files = TRY(read_input_files(paths));
  if (std::ranges::any_of(files, compose::is_compose_file)) return compose_request(call, files);
  auto document = TRY(joined_document(files, paths));
  if (call.flag("--name") || call.flag("--adopt") || call.flag("--ignore-unsupported") ||
      !call.all("--env-file").empty() || !call.all("--profile").empty())
    return call.misuse("--name, --env-file, --profile, --adopt and --ignore-unsupported are only for Compose files");
  auto on = TRY(chosen_server(call));
  return change_request{std::move(on), "/1.0/apply", {{"document", document}}};
}

outcome<change_request> apply_request_of(const invocation& call) {
  auto request = TRY(request_of_files(call));
  TRY(resolve_remote_images(call, request.on, request.body["document"]));
  request.body["prune"] = call.flag("--prune");
  return request;
}

/// `troupe history` ignores the default remote and LXD_DIR, and every server has its own event numbers. Refuses if the
/// same words there would have shown the events of another daemon.
outcome<void> check_server_of_history(const invocation& call, const remote& chosen, bool has_remote,
                                      const std::string& event) {
  auto history = call;
  history.usual = usual_server::this_host;
  const char* named = std::getenv("TROUPE_DIR");
  if (!call.flag("--dir") && (named == nullptr || *named == '\0')) history.dir = "/var/lib/troupe";
  auto socket = TRY(find_remote(history, has_remote ? chosen.name + ':' : "")).on.at.http().where().socket;
  std::error_code missing;
  auto shown = std::filesystem::canonical(socket, missing);
  if (missing || shown == std::filesystem::canonical(chosen.at.http().where().socket, missing)) return {};
  auto other = chosen.name == "local" ? "--dir " + call.dir + ' ' : chosen.name + ':';
  return call.misuse("`troupe history` shows the daemon in " + history.dir +
                     ", but your default server is another one. Name the server of the event: `troupe revert --dir " +
                     history.dir + ' ' + event + "` or `troupe revert " + other + event + '`');
}

} // namespace

outcome<void> run_apply(const invocation& call) { return plan_and_run(call, TRY(apply_request_of(call)), "Applying"); }

outcome<void> run_apply_diff(const invocation& call) {
  auto plan = TRY(show_plan(call, TRY(apply_request_of(call))));
  if (call.flag("--exit-code") && !(plan["resources"].empty() && plan["differences"].empty()))
    call.exit_code = exit_differences;
  return {};
}

outcome<void> run_apply_convert(const invocation& call) {
  auto request = TRY(request_of_files(call));
  std::cout << to_yaml(request.body["document"]);
  return {};
}

outcome<void> run_apply_export(const invocation& call) {
  auto on = TRY(chosen_server(call));
  std::string targets = call.flag("--targets") ? "targets=true" : "targets=false";
  auto document = TRY(on.at.get(call.flag("--all-projects") ? "/1.0/apply/export?all-projects=true&" + targets
                                                            : on.url("/1.0/apply/export", targets)));
  if (auto& name = call.text("--name"); !name.empty()) std::cout << to_yaml({{"name", name}});
  if (!document.empty()) std::cout << to_yaml(document);
  return {};
}

outcome<void> run_revert(const invocation& call) {
  auto& typed = call.text("EVENT");
  auto known = TRY(client_configuration::load());
  bool has_remote = known.find(split_name(typed).remote).has_value(); // a cursor has colons too
  auto there = TRY(find_remote(call, has_remote ? typed : ""));
  auto event = has_remote ? there.name : typed;
  TRY(check_server_of_history(call, there.on, has_remote, event));
  if (!call.flag("--quiet")) std::cerr << "Event " << event << " of the server " << there.on.name << '\n';
  change_request request{
      there.on, "/1.0/events/history/" + percent_encoded(event) + "/revert", {{"force", call.flag("--force")}}};
  if (call.flag("--dry-run")) return show_plan(call, request).map([](auto&&) {});
  return plan_and_run(call, request, "Reverting");
}

} // namespace troupe
