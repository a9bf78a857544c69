#include "cli/init/storage_questions.hpp"

#include "cli/base/fields.hpp"
#include "cli/base/progress.hpp"
#include "cli/http/server.hpp"
#include "cli/init/questions.hpp"
#include "cli/init/storage_drivers.hpp"
#include "messages/try.hpp"

#include <algorithm>
#include <iostream>
#include <sys/statvfs.h>
#include <unistd.h>

namespace troupe {

using nlohmann::json;

namespace {

constexpr uint64_t gib = 1ull << 30;

bool on_terminal() { return ::isatty(STDIN_FILENO) != 0; }

/// Without a terminal, returns `fallback` and reads nothing.
outcome<bool> ask_optional(questions& ask, const std::string& question, bool fallback) {
  return on_terminal() ? ask.yes_no(question, fallback) : fallback;
}

std::string check_size(const std::string& text) {
  bool digits = !text.empty() && text.size() < 7 &&
                std::all_of(text.begin(), text.end(), [](unsigned char c) { return std::isdigit(c); });
  return digits && std::stoi(text) > 0 ? "" : "this is not a number of GiB";
}

/// A fifth of the free space, between 5 and 30 GiB.
std::string default_loop_size(const std::string& dir) {
  struct statvfs facts {};
  uint64_t free_gib = ::statvfs(dir.c_str(), &facts) == 0 ? facts.f_bavail * facts.f_frsize / gib : 0;
  return std::to_string(std::clamp<uint64_t>(free_gib / 5, 5, 30));
}

bool is_free(const json& disk) {
  return disk.value("partitions", json::array()).empty() && !disk.value("read_only", false) &&
         !disk.value("mounted", false) && disk.value("size", uint64_t{0}) > 0 && text_of(disk, "type") != "cdrom";
}

outcome<std::string> ask_driver(questions& ask, const std::set<std::string>& supported) {
  std::string preferred;
  std::cout << "Storage backends:\n";
  for (auto& driver : driver_descriptions) {
    auto hint = install_hint(supported, driver.name);
    std::string name = driver.name;
    if (preferred.empty() && supported.contains(name)) preferred = name;
    name.resize(7, ' ');
    std::cout << "  " << name << driver.summary << '\n';
    if (!hint.empty()) std::cout << "         not available on this host: " << hint << '\n';
  }
  auto names = joined(supported, ", ");
  return ask.text("Name of the storage backend to use (" + names + ")", preferred, [&](const std::string& typed) {
    if (supported.contains(typed)) return std::string{};
    auto hint = install_hint(supported, typed);
    return (hint.empty() ? "" : hint + ", or ") + "choose one of " + names;
  });
}

outcome<void> ask_source(questions& ask, const server& daemon, const driver_description& driver, pool_wish& pool) {
  bool takes_disks = pool.driver != "dir";
  if (takes_disks) print_free_disks(daemon);
  auto question = std::string{driver.source_is_name ? "Path or name of" : "Path to"} + " the existing ";
  pool.source = TRY(ask.text(question + driver.existing, "", [&](const std::string& typed) {
    if (driver.source_is_name) return typed.empty() ? "this cannot be empty" : "";
    return typed.starts_with('/') ? "" : "this must be an absolute path";
  }));
  if (takes_disks && pool.source.starts_with("/dev/")) {
    if (TRY(ask_optional(ask, "Wipe " + pool.source + " if it holds data? That data will be lost", false)))
      pool.options["source.wipe"] = "true";
  } else if (pool.driver == "lvm") {
    if (TRY(ask_optional(ask, "Use " + pool.source + " even if it has other logical volumes?", false)))
      pool.options["lvm.vg.force_reuse"] = "true";
  }
  return {};
}

outcome<void> ask_ceph_site(questions& ask, pool_wish& pool) {
  auto not_empty = [](const std::string& typed) { return std::string{typed.empty() ? "this cannot be empty" : ""}; };
  pool.options["ceph.cluster_name"] = TRY(ask.text("Name of the existing Ceph cluster", "ceph", not_empty));
  pool.source = TRY(ask.text("Name of the OSD pool, which is created if it is missing", pool.name, not_empty));
  return {};
}

outcome<void> ask_location(questions& ask, const server& daemon, const driver_description& driver,
                           const std::string& dir, pool_wish& pool) {
  if (pool.driver == "ceph") return ask_ceph_site(ask, pool);
  bool plain = pool.driver == "dir"; // needs neither a source nor a loop file
  if (plain && !on_terminal()) return {};
  if (TRY(ask.yes_no(std::string{"Would you like to use an existing "} + driver.existing + '?', false)))
    return ask_source(ask, daemon, driver, pool);
  if (plain && !TRY(ask.yes_no("Would you like to use a loop file, so that size limits work on any host?", false)))
    return {};
  pool.size = TRY(ask.text("Size in GiB of the new loop device", default_loop_size(dir), check_size)) + "GiB";
  return {};
}

} // namespace

void print_free_disks(const server& daemon) {
  auto resources = daemon.get("/1.0/resources");
  if (!resources) {
    std::cout << "Cannot list the disks: " << resources.error().message << '\n';
    return;
  }
  std::set<std::string> lines;
  for (auto& disk : resources->value("/storage/disks"_json_pointer, json::array())) {
    if (!is_free(disk)) continue;
    auto model = text_of(disk, "model");
    lines.insert("  /dev/" + text_of(disk, "id") + " (" + (model.empty() ? "" : model + ", ") +
                 human_size(disk["size"].get<uint64_t>()) + ")\n");
  }
  std::cout << (lines.empty() ? "This host has no unmounted disk without partitions.\n" : "Disks without partitions:\n")
            << joined(lines, "");
}

outcome<pool_wish> ask_pool(questions& ask, const server& daemon, const surroundings& found, const std::string& dir) {
  pool_wish pool;
  pool.name = TRY(ask.text("Name of the new storage pool", "default", check_name));
  pool.driver = TRY(ask_driver(ask, found.drivers));
  // A newer server may have a driver that this client does not know. Its pool gets the server's defaults.
  if (auto* driver = describe_driver(pool.driver)) TRY(ask_location(ask, daemon, *driver, dir, pool));
  if (pool.driver == "lvm" && !TRY(ask_optional(ask, "Use thin provisioning, for instant snapshots and copies?", true)))
    pool.options["lvm.use_thinpool"] = "false";
  return pool;
}

} // namespace troupe
