#include "backends/host/replace_file.hpp"
#include "backends/storage/pool_disks.hpp"
#include "backends/storage/run_program.hpp"
#include "backends/storage/zfs/zfs_driver.hpp"
#include "backends/storage/zfs/zfs_store.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/text.hpp"

#include <filesystem>

namespace troupe {
namespace {

constexpr const char* not_created_yet = "new"; // in place of the GUID

// A line of `zdb -l` is "    name: 'tank'".
std::string label_field(std::string_view printed, const std::string& field) {
  auto start = "\n    " + field + ": ";
  auto at = printed.find(start);
  if (at == std::string_view::npos) return {};
  auto rest = printed.substr(at + start.size());
  return std::string{trimmed(rest.substr(0, rest.find('\n')), "'")};
}

// Empty if it has none.
std::string first_partition_of(const std::string& device) {
  std::error_code none;
  auto disk = std::filesystem::canonical(device, none).filename().string();
  for (const auto& partition : {disk + "1", disk + "p1"})
    if (std::filesystem::exists("/sys/class/block/" + disk + '/' + partition, none)) return "/dev/" + partition;
  return {};
}

bool is_no_such_zpool(const error& problem) {
  return problem.message.find("no such pool available") != std::string::npos;
}

} // namespace

// Reading it takes none of the pool's locks.
std::string state_of_zpool(const std::string& dataset) {
  return std::string{trimmed(read_whole_file("/proc/spl/kstat/zfs/" + zpool_of(dataset) + "/state").value_or(""))};
}

// Other zpools, also those on guests' disks, may have the same name. So ours is imported by its GUID.
std::string zfs_store::guid_file() const { return place_.directory + "/.zpool-guid"; }

std::string zfs_store::stored_guid() const { return std::string{trimmed(read_whole_file(guid_file()).value_or(""))}; }

outcome<std::string> zfs_store::guid_of(const std::string& zpool) {
  return std::string{trimmed(TRY(calls_.run({"zpool", "list", "-H", "-o", "guid", zpool})))};
}

outcome<void> zfs_store::store_guid() {
  auto guid = TRY(guid_of(zpool_of(base())));
  return guid == stored_guid() ? outcome<void>{} : replace_file(guid_file(), guid);
}

// Otherwise the undoing of a failed creation would import any zpool of that name.
outcome<void> zfs_store::note_creation() { return replace_file(guid_file(), not_created_yet); }

// zpool create partitions a whole disk.
zpool_label zfs_store::label_of(const std::string& device) {
  auto printed = calls_.run({"zdb", "-l", device}).value_or("");
  zpool_label label{label_field(printed, "name"), label_field(printed, "pool_guid")};
  if (!label.name.empty()) return label;
  auto partition = first_partition_of(device);
  return partition.empty() ? label : label_of(partition);
}

// It resets the error counters, so the event has them.
outcome<void> zfs_store::resume(const std::string& zpool) {
  const program_options briefly{.deadline = std::chrono::seconds{30}};
  if (!was_cleared_.exchange(true))
    note_repair("Running zpool clear on the suspended zpool " + zpool + ". Its status was:\n" +
                run_program({"zpool", "status", zpool}, briefly).value_or("unknown"));
  return run_program({"zpool", "clear", zpool}, briefly).map([](auto&&) {});
}

outcome<void> zfs_store::load_key() {
  auto property = [&](const char* name, const std::string& of) {
    return calls_.run({"zfs", "get", "-H", "-o", "value", name, of});
  };
  if (TRY(property("keystatus", base())) != "unavailable") return {};
  auto root = TRY(property("encryptionroot", base()));
  if (TRY(property("keylocation", root)) == "prompt")
    return fail(fault::wrong_state, "The dataset " + base() + " is encrypted; run: zfs load-key " + root);
  TRY(calls_.run({"zfs", "load-key", root}));
  note_repair("Loaded the key of " + root);
  return {};
}

// `words` end with its name or GUID. False: there is no such zpool.
outcome<bool> zfs_store::run_import(const std::string& zpool, std::vector<std::string> words) {
  words.insert(words.begin(), {"zpool", "import", "-N"});
  if (was_open_)
    return fail(fault::wrong_state,
                "The zpool " + zpool + " was exported; to use it again, run: " + joined(words, " "));
  auto imported = calls_.run(std::move(words));
  if (!imported && is_no_such_zpool(imported.error())) return false;
  if (imported) note_repair("Imported the zpool " + zpool);
  return imported.map([](auto&&) { return true; });
}

// An administrator may have added disks to the file, or replaced it by one.
outcome<bool> zfs_store::import_loop_pool(const std::string& zpool, const std::string& guid) {
  const auto file = loop_file_of(place_);
  const bool knows_guid = !guid.empty() && guid != not_created_yet;
  if (access(file.c_str(), F_OK) != 0) return knows_guid ? run_import(zpool, {"-o", "cachefile=none", guid}) : false;
  // No other host can be using the file, but it may come from the backup of one that had not exported it.
  auto from_file = run_import(zpool, {"-f", "-o", "cachefile=none", "-d", file, zpool});
  if (from_file.value_or(false) || was_open_ || !knows_guid) return from_file;
  if (auto label = label_of(file); !label.name.empty() && (label.name != zpool || label.guid != guid)) return from_file;
  auto with_disks = run_import(zpool, {"-o", "cachefile=none", "-d", file, "-d", "/dev", guid});
  return with_disks.has_value() && !*with_disks ? from_file : with_disks;
}

outcome<bool> zfs_store::import(const config_map& config, std::string guid) {
  auto zpool = zpool_of(base_dataset_of(config));
  if (zfs_version().empty()) return fail(fault::wrong_state, "The ZFS module is not available for the running kernel");
  if (auto state = state_of_zpool(zpool); !state.empty()) {
    if (state == "SUSPENDED") TRY(resume(zpool));
    return true;
  }
  if (guid.empty()) guid = stored_guid();
  if (get(config, "source") == loop_file_of(place_)) return import_loop_pool(zpool, guid);
  if (guid == not_created_yet) {
    auto label = label_of(std::string{get(config, "volatile.initial_source")});
    if (label.name != zpool) return false;
    guid = label.guid;
  }
  return run_import(zpool, {guid.empty() ? zpool : guid});
}

outcome<void> zfs_store::require_no_namesake(const zpool_label& label, const std::string& device) {
  if (state_of_zpool(label.name).empty() || TRY(guid_of(label.name)) == label.guid) return {};
  return fail(fault::already_exists,
              "The zpool in " + device + " is named " + label.name +
                  ", as is another one that is imported. Import it under a new name, and give that "
                  "as the source: zpool import -N " +
                  label.guid + " NAME");
}

} // namespace troupe
