#include "cli/base/fields.hpp"
#include "cli/http/server.hpp"
#include "cli/init/questions.hpp"
#include "cli/init/runs.hpp"
#include "messages/try.hpp"

#include <algorithm>
#include <iostream>
#include <nlohmann/json.hpp>

// The conversation of `lxd recover`, whose questions scripts answer; and the same without one.

namespace troupe {

using nlohmann::json;

namespace {

constexpr const char* scan_path = "/internal/recover/validate";
constexpr const char* import_path = "/internal/recover/import";

std::string shown(const json& pool) {
  return " (backend=\"" + text_of(pool, "driver") + "\", source=\"" + config_of(pool, "source") + "\")";
}

outcome<void> set_key(json& pool, const std::string& setting) {
  auto at = setting.find('=');
  if (at == std::string::npos || at == 0) return fail(fault::invalid, "\"" + setting + "\" is not KEY=VALUE");
  pool["config"][setting.substr(0, at)] = setting.substr(at + 1);
  return {};
}

/// NAME,DRIVER,SOURCE[,KEY=VALUE...]
outcome<json> pool_of(const std::string& given) {
  std::vector<std::string> parts;
  for (size_t from = 0; from <= given.size();) {
    auto end = std::min(given.find(',', from), given.size());
    parts.push_back(given.substr(from, end - from));
    from = end + 1;
  }
  if (parts.size() < 3 || std::any_of(parts.begin(), parts.begin() + 3, [](auto& part) { return part.empty(); }))
    return fail(fault::invalid, "--pool expects NAME,DRIVER,SOURCE, not \"" + given + '"');
  json pool{{"name", parts[0]}, {"driver", parts[1]}, {"config", {{"source", parts[2]}}}};
  for (size_t i = 3; i < parts.size(); ++i) TRY(set_key(pool, parts[i]));
  return pool;
}

std::string not_empty(const std::string& typed) { return typed.empty() ? "this cannot be empty" : ""; }

outcome<json> ask_pool(questions& ask, const json& known) {
  auto name = ask.text("Name of the storage pool", "", [&](const std::string& typed) -> std::string {
    for (auto& each : known)
      if (text_of(each, "name") == typed) return "this storage pool is already on the list";
    return not_empty(typed);
  });
  if (!name) return tl::unexpected{name.error()};
  auto driver = TRY(ask.text("Name of the storage backend (btrfs, ceph, cephfs, dir, lvm, zfs)", "", not_empty));
  auto source = TRY(ask.text(
      "Source of the storage pool (block device, volume group, dataset, path, ... as applicable)", "", not_empty));
  json pool{{"name", *name}, {"driver", driver}, {"config", {{"source", source}}}};
  for (;;) {
    auto more = ask.text("Additional storage pool configuration property (KEY=VALUE, empty when done)", "",
                         [](const std::string& typed) {
                           return typed.empty() || typed.find('=') != std::string::npos ? "" : "this is not KEY=VALUE";
                         });
    if (!more) return tl::unexpected{more.error()};
    if (more->empty()) return pool;
    TRY(set_key(pool, *more));
  }
}

void list(const char* title, const json& lines) {
  if (lines.empty()) return;
  std::cout << title << '\n';
  for (auto& line : lines) std::cout << " - " << line.get<std::string>() << '\n';
}

/// Whether there is anything that can come back.
bool show_found(const json& found) {
  auto lines = json::array();
  for (auto& pool : found.value("Pools", json::array()))
    lines.push_back("Storage pool \"" + text_of(pool, "name") + "\" of type \"" + text_of(pool, "driver") + '"');
  list("The following unknown storage pools have been found:", lines);
  bool any = !lines.empty();
  lines = json::array();
  for (auto& each : found.value("UnknownVolumes", json::array())) {
    auto type = text_of(each, "type");
    if (!type.empty()) type[0] = static_cast<char>(std::toupper(static_cast<unsigned char>(type[0])));
    lines.push_back(type + " \"" + text_of(each, "name") + "\" on pool \"" + text_of(each, "pool") +
                    "\" in project \"" + text_of(each, "project") + "\" (includes " +
                    std::to_string(each.value("snapshotCount", 0)) + " snapshots)");
  }
  list("The following unknown volumes have been found:", lines);
  list("These are recovered with them:", found.value("Restored", json::array()));
  list("These are not recovered:", found.value("Left", json::array()));
  list("You are currently missing the following:", found.value("DependencyErrors", json::array()));
  if (!any && lines.empty()) std::cout << "No unknown storage pools or volumes found. Nothing to do.\n";
  return any || !lines.empty();
}

outcome<void> bring_back(const server& daemon, const json& wanted) {
  std::cout << "Starting recovery...\n" << std::flush;
  auto done = daemon.change("POST", import_path, wanted);
  return done ? outcome<void>{} : tl::unexpected{done.error()};
}

outcome<void> without_questions(const server& daemon, const json& wanted, bool only_show) {
  auto found = TRY(daemon.change("POST", scan_path, wanted));
  if (!show_found(found) || only_show) return {};
  return bring_back(daemon, wanted);
}

/// The pools that are to be looked at, or nothing if that is not wanted.
outcome<bool> ask_pools(questions& ask, const server& daemon, json& wanted) {
  auto existing = TRY(daemon.get("/1.0/storage-pools?recursion=1"));
  std::cout << "This server currently has the following storage pools:\n";
  for (auto& pool : existing) std::cout << " - " << text_of(pool, "name") << shown(pool) << '\n';
  for (;;) {
    auto another = TRY(ask.yes_no("Would you like to recover another storage pool?", false));
    if (!another) break;
    auto pool = TRY(ask_pool(ask, wanted["pools"]));
    wanted["pools"].push_back(pool);
  }
  std::cout << "The recovery process will be scanning the following storage pools:\n";
  for (auto& pool : existing) std::cout << " - EXISTING: \"" << text_of(pool, "name") << '"' << shown(pool) << '\n';
  for (auto& pool : wanted["pools"]) std::cout << " - NEW: \"" << text_of(pool, "name") << '"' << shown(pool) << '\n';
  std::cout << " - and those in the server's state directory\n";
  return ask.yes_no("Would you like to continue with scanning for lost volumes?", true);
}

outcome<void> by_questions(const server& daemon, json wanted) {
  questions ask{std::cin, std::cout};
  auto go_on = TRY(ask_pools(ask, daemon, wanted));
  if (!go_on) return {};
  std::cout << "Scanning for unknown volumes...\n" << std::flush;
  for (;;) {
    auto found = TRY(daemon.change("POST", scan_path, wanted));
    if (!show_found(found)) return {};
    if (found.value("DependencyErrors", json::array()).empty()) break;
    auto made = ask.text("Please create those missing entries and then hit ENTER", "", [](auto&) { return ""; });
    if (!made) return tl::unexpected{made.error()};
  }
  auto sure = TRY(ask.yes_no("Would you like those to be recovered?", false));
  return sure ? bring_back(daemon, wanted) : outcome<void>{};
}

} // namespace

outcome<void> run_recover(const invocation& call) {
  json wanted{{"pools", json::array()}};
  for (auto& given : call.all("--pool")) {
    auto pool = TRY(pool_of(given));
    wanted["pools"].push_back(pool);
  }
  server daemon{call.dir};
  if (call.flag("--auto") || call.flag("--dry-run")) return without_questions(daemon, wanted, call.flag("--dry-run"));
  return by_questions(daemon, wanted);
}

} // namespace troupe
