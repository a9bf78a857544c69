#include "cli/base/interrupt.hpp"
#include "cli/base/progress.hpp"
#include "cli/jobs/commands.hpp"
#include "cli/jobs/download.hpp"
#include "cli/resources/kinds.hpp"
#include "cli/tasks/task.hpp"
#include "messages/json_text.hpp"
#include "messages/percent.hpp"
#include "runtime/base/io.hpp"

#include <filesystem>
#include <sys/stat.h>

namespace troupe {

using nlohmann::json;

namespace {

// Another server would take the request for one that stores a backup.
outcome<void> export_archive(const invocation& call, const resource& what, json options) {
  auto extensions = TRY(what.on.at.get("/1.0")).value("api_extensions", json::array());
  if (std::find(extensions.begin(), extensions.end(), "troupe_export_stream") == extensions.end())
    return fail(fault::unsupported, "The server cannot stream an export; upgrade it, or use lxc export");
  if (call.text("FILE") == "-" && isatty(STDOUT_FILENO) == 1)
    return call.misuse("An archive cannot be written to a terminal");
  options["optimized_storage"] = call.flag("--optimized-storage");
  options["compression_algorithm"] = call.text("--compression");
  http_call post{"POST",
                 what.on.url(what.path + "/backups"),
                 {{"Content-Type", "application/json"}, {"Accept", "application/octet-stream"}},
                 {dump_json(options)}};
  return download_to(what.on, post, call.text("FILE"), "Exporting " + what.name);
}

outcome<void> upload_archive(const remote& on, const std::string& collection, const std::string& path,
                             std::vector<std::pair<std::string, std::string>> headers) {
  auto file = TRY(open_path(path, O_RDONLY | O_NONBLOCK));
  struct stat facts {};
  if (fstat(file.get(), &facts) != 0 || !S_ISREG(facts.st_mode))
    return fail(fault::invalid, path + " is not a regular file");
  std::erase_if(headers, [](auto& header) { return header.second.empty(); });
  for (auto& [name, value] : headers)
    if (std::ranges::any_of(value, [](unsigned char c) { return c < 0x20; }))
      return fail(fault::invalid, "A name must not contain control characters");
  headers.emplace_back("Content-Type", "application/octet-stream");
  interrupt stop;
  progress shown{"Importing " + path};
  http_call post{"POST",
                 on.url(collection),
                 std::move(headers),
                 {body_file{file.get(), static_cast<uint64_t>(facts.st_size)}},
                 [&](uint64_t sent, uint64_t total) { shown.amount(sent, total); }};
  auto daemon = on.at.until(stop);
  auto begun = TRY(daemon.request(post));
  return text_of(begun, "type") == "async" ? daemon.finish(begun).map(print_notices) : outcome<void>{};
}

} // namespace

outcome<void> run_export(const invocation& call) {
  auto found = TRY(find_remote(call, call.text("INSTANCE")));
  if (found.name.empty()) return call.misuse("The name of the instance is missing");
  return export_archive(call, make_resource(instance_kind, found.on, found.name),
                        {{"instance_only", call.flag("--instance-only")}});
}

outcome<void> run_import(const invocation& call) {
  auto found = TRY(find_remote(call, call.text("NAME")));
  return upload_archive(found.on.targeted(call), "/1.0/instances", call.text("FILE"),
                        {{"X-LXD-name", found.name}, {"X-LXD-pool", call.text("--storage")}});
}

outcome<void> run_volume_export(const invocation& call) {
  auto volume = TRY(find_typed(pool_kind, call, call.text("POOL")));
  volume.name = call.text("VOLUME");
  if (volume.name.starts_with("custom/")) volume.name.erase(0, volume.name.find('/') + 1);
  volume.path += "/volumes/custom/" + percent_encoded(volume.name);
  return export_archive(call, volume, {{"volume_only", call.flag("--volume-only")}});
}

outcome<void> run_volume_import(const invocation& call) {
  auto pool = TRY(find_typed(pool_kind, call, call.text("POOL")));
  std::filesystem::path file{call.text("FILE")};
  bool is_iso = call.flag("--type") ? call.text("--type") == "iso" : lower(file.extension().string()) == ".iso";
  auto name = call.flag("NAME") || !is_iso ? call.text("NAME") : file.stem().string();
  return upload_archive(pool.on, pool.path + "/volumes/custom", file,
                        {{"X-LXD-name", name}, {"X-LXD-type", is_iso ? "iso" : ""}});
}

} // namespace troupe
