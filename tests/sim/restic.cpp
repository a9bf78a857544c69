#include "tests/sim/restic.hpp"

#include "backends/backup/restic.hpp"
#include "messages/json_text.hpp"
#include "messages/time.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/sha256.hpp"
#include "tests/sim/guests.hpp"

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <nlohmann/json.hpp>
#include <sys/mman.h>

namespace troupe {
namespace sim {
namespace {

using nlohmann::json;

struct restic_snapshot {
  json shown;
  config_map files;
  std::string id = shown.at("id");
  int64_t time = now_ns();
};
std::vector<restic_snapshot> snapshots; // by time, as the members' clocks have it
std::vector<made_backup> made;
bool has_repository = false;

std::string path_of(const unique_fd& open) { return "/proc/self/fd/" + std::to_string(open.get()); }

outcome<std::string> back_up(const restic_call& call) {
  json shown{{"id", sha256_hex(std::to_string(made.size()))}, {"time", to_rfc3339(now_ns())}, {"path", call.directory}};
  for (auto& word : call.arguments) {
    if (word.starts_with("--host=")) shown["hostname"] = word.substr(word.find('=') + 1);
    if (word.starts_with("--tag=")) shown["tags"].push_back(word.substr(word.find('=') + 1));
  }
  config_map files;
  for (auto& mount : *call.mounts) {
    auto source = path_of(mount.first);
    if (mount.word.starts_with("file=")) files['/' + mount.word.substr(5)] = TRY(read_whole_file(source));
    if (mount.word.starts_with("instance=")) files["data"] = read_whole_file(data_file({source})).value_or("");
  }
  made.push_back({current_host().id, now_ns(), std::string{get(files, "data")}});
  snapshots.insert(std::ranges::upper_bound(snapshots, now_ns(), {}, &restic_snapshot::time), {shown, files});
  return dump_json(json{{"message_type", "summary"}, {"snapshot_id", shown["id"]}});
}

std::string list_snapshots() {
  auto out = json::array();
  for (const auto& one : snapshots) out.push_back(one.shown);
  return dump_json(out);
}

std::string add_snapshot_tag(const restic_call& call) {
  if (auto one = std::ranges::find(snapshots, call.arguments[3], &restic_snapshot::id); one != snapshots.end()) {
    one->shown["tags"].push_back(call.arguments[2]);
    one->shown["id"] = one->id = sha256_hex(one->id);
  }
  return {};
}

std::string subject_of_snapshot(const restic_snapshot& one) {
  std::string out;
  for (const std::string tag : one.shown.at("tags"))
    if (tag.starts_with("id=") || tag.starts_with("server=")) out += tag;
  return out;
}

std::string forget_snapshots(const restic_call& call) {
  for (auto& id : call.arguments) {
    auto one = std::ranges::find(snapshots, id, &restic_snapshot::id);
    if (one == snapshots.end()) continue;
    auto is_of_same = [&](auto& other) { return subject_of_snapshot(other) == subject_of_snapshot(*one); };
    require(std::any_of(one + 1, snapshots.end(), is_of_same),
            "Lost data: the last backup of " + dump_json(one->shown));
    snapshots.erase(one);
  }
  return {};
}

outcome<std::string> read_snapshot(const restic_call& call) {
  bool restores = call.arguments[0] == "restore";
  auto one = std::ranges::find(snapshots, call.arguments[restores ? 3 : 2], &restic_snapshot::id);
  if (one == snapshots.end()) return fail(fault::not_found, "Backup not found");
  if (!restores) return one->files.at(call.arguments[3]);
  if (one->files.contains("data"))
    std::ofstream{data_file({path_of(call.mounts->front().first)})} << one->files["data"];
  return std::string{};
}

outcome<std::string> run_command(const restic_call& call) {
  auto& verb = call.arguments.front();
  if (verb == "init" && std::exchange(has_repository, true))
    return fail(fault::backend_failed, "config already exists");
  if (!has_repository) return fail(fault::not_found, "There is no repository");
  if (verb == "backup") return back_up(call);
  if (verb == "forget") return forget_snapshots(call);
  if (verb == "snapshots") return list_snapshots();
  if (verb == "tag") return add_snapshot_tag(call);
  if (verb == "dump" || verb == "restore") return read_snapshot(call);
  require(verb == "init" || verb == "cat" || verb == "list" || verb == "prune" || verb == "check",
          "There is no model of restic " + verb);
  return std::string{};
}

} // namespace

std::vector<std::string> stored_backup_ids() {
  std::vector<std::string> out;
  std::ranges::transform(snapshots, std::back_inserter(out), &restic_snapshot::id);
  return out;
}

const std::vector<made_backup>& backups_ever_stored() { return made; }

} // namespace sim

outcome<std::string> run_restic(const restic_repository&, const restic_call& call, const cancel_token& stop) {
  sim::wait_for(sim::latency(std::chrono::milliseconds{200}, std::chrono::seconds{3}));
  TRY(sim::driver_call("restic " + call.arguments.front() + ' ' + call.directory));
  if (stop.cancelled()) return fail(fault::cancelled, "restic was interrupted");
  auto output = TRY(sim::run_command(call));
  sim::wait_for(sim::latency(std::chrono::milliseconds{20}, std::chrono::milliseconds{500}));
  if (!call.take_line) return output;
  return call.take_line(output).map([] { return std::string{}; });
}

bool restic_is_at_least(int, int, const cancel_token&) { return true; }

outcome<unique_fd> memory_file(std::string_view content) {
  unique_fd file{memfd_create("restic", MFD_CLOEXEC)};
  TRY(write_all(file.get(), content, "a buffer", 0));
  return file;
}

} // namespace troupe
