#include "backends/backup/repository.hpp"

#include "messages/json_read.hpp"
#include "messages/json_text.hpp"
#include "messages/percent.hpp"
#include "messages/time.hpp"
#include "messages/try.hpp"
#include "runtime/base/size.hpp"
#include "runtime/base/text.hpp"

#include <nlohmann/json.hpp>

namespace troupe {
namespace {

constexpr std::chrono::seconds open_patience{60}, list_patience{600};
constexpr const char* own_tag = "troupe";

constexpr std::pair<std::string_view, std::string backup_identity::*> identity_tags[] = {
    {"job=", &backup_identity::job},   {"type=", &backup_identity::type}, {"project=", &backup_identity::project},
    {"pool=", &backup_identity::pool}, {"name=", &backup_identity::name}, {"origin=", &backup_identity::origin},
};

nlohmann::json restic_object(std::string_view line) {
  auto parsed = parse_json_text(line);
  return parsed && parsed->is_object() ? std::move(*parsed) : nlohmann::json::object();
}

stored_backup backup_in(const nlohmann::json& snapshot) {
  stored_backup out{snapshot.value("id", ""), from_rfc3339(snapshot.value("time", "")).value_or(0), {}};
  out.of.host = snapshot.value("hostname", "");
  for (auto& tag : snapshot.value("tags", std::vector<std::string>{}))
    for (auto [prefix, field] : identity_tags)
      if (tag.starts_with(prefix)) out.of.*field = percent_decoded(tag.substr(prefix.size())).value_or("");
  return out;
}

outcome<void> run_quietly(const restic_repository& repository, restic_call call, const cancel_token& stop) {
  call.take_line = [](std::string_view) { return outcome<void>{}; };
  return run_restic(repository, call, stop).map([](auto&&) {});
}

std::vector<stored_backup> backups_in(const nlohmann::json& snapshots) {
  std::vector<stored_backup> out;
  for (auto& snapshot : snapshots) out.push_back(backup_in(snapshot));
  return out;
}

struct restic_listing {
  nlohmann::json items; // null: restic has printed no list
  std::string remarks;  // all other output
};

outcome<restic_listing> read_listing(const restic_repository& repository, restic_call call, const cancel_token& stop) {
  restic_listing out;
  call.take_line = [&](std::string_view line) -> outcome<void> {
    if (line.starts_with("[{") || line == "[]")
      out.items = TRY(parse_json_text(line));
    else
      out.remarks.append(line).append("\n");
    return {};
  };
  TRY(run_restic(repository, call, stop));
  return out;
}

/// The names of the files in the repository's directory "keys" or "snapshots".
outcome<std::vector<std::string>> repository_files(const restic_repository& repository, const char* directory,
                                                   const cancel_token& stop) {
  restic_call call{.arguments = {"list", directory, "--no-lock"}, .patience = list_patience};
  auto output = TRY(run_restic(repository, call, stop));
  std::vector<std::string> out;
  for (auto line : split(output, '\n'))
    if (check_backup_id(line)) out.emplace_back(line);
  return out;
}

} // namespace

std::string backup_identity::path() const {
  if (type == "server") return type;
  auto within = percent_encoded(project) + '/' + (pool.empty() ? "" : percent_encoded(pool) + '/');
  return (pool.empty() ? "instance/" : "volume/") + within + percent_encoded(name);
}

outcome<void> open_repository(const restic_repository& repository, const cancel_token& stop) {
  return run_quietly(repository, {.arguments = {"cat", "config", "--no-lock"}, .patience = open_patience}, stop);
}

outcome<void> create_repository(const restic_repository& repository, const cancel_token& stop) {
  return run_quietly(repository, {.arguments = {"init"}, .patience = open_patience}, stop);
}

// If the hinted key has another password, restic tries the other keys.
outcome<void> check_repository_keys(const restic_repository& repository, const cancel_token& stop) {
  auto keys = TRY(repository_files(repository, "keys", stop));
  if (keys.size() < 2) return {};
  for (auto& key : keys) {
    auto hinted = repository;
    hinted.options.push_back("--key-hint=" + key);
    auto opened = open_repository(hinted, stop);
    if (!opened && opened.error().code == fault::corrupt)
      return fail(fault::corrupt, "The repository was created twice; move the file keys/" + key + " out of it");
    TRY(opened);
  }
  return {};
}

// restic skips a snapshot that it cannot read, and succeeds. Its warning differs between versions, but has the ID.
outcome<std::vector<stored_backup>> list_backups(const restic_repository& repository, const cancel_token& stop) try {
  restic_call call{.arguments = {"snapshots", "--json", "--no-lock", "--tag", own_tag}, .patience = list_patience};
  auto listing = TRY(read_listing(repository, call, stop));
  auto out = backups_in(listing.items);
  if (!listing.remarks.empty())
    for (auto& id : TRY(repository_files(repository, "snapshots", stop)))
      if (listing.remarks.find(id.substr(0, 8)) != std::string::npos &&
          std::ranges::count(out, id, &stored_backup::id) == 0)
        out.push_back({id, 0, {.type = unreadable_backup}});
  std::ranges::stable_sort(out, {}, &stored_backup::created_at);
  return out;
} catch (const nlohmann::json::exception& problem) {
  return fail(fault::backend_failed, std::string{"restic's list of snapshots cannot be read: "} + problem.what());
}

outcome<std::pair<std::string, uint64_t>> store_backup(const restic_repository& repository, const backup_identity& of,
                                                       const std::vector<restic_mount>& mounts, uint64_t bytes_max,
                                                       const progress_sink& progress, const cancel_token& stop) {
  restic_call call{{"backup", "--json", "--host=" + of.host, "--tag", own_tag}, of.path(), &mounts};
  for (auto [prefix, field] : identity_tags)
    if (!(of.*field).empty()) call.arguments.push_back("--tag=" + std::string{prefix} + percent_encoded(of.*field));
  call.arguments.emplace_back("backup");
  std::pair<std::string, uint64_t> stored;
  call.take_line = [&](std::string_view line) -> outcome<void> {
    auto told = restic_object(line);
    auto type = told.value("message_type", "");
    auto total = told.value("total_bytes", uint64_t{0});
    if (type == "summary") stored = {told.value("snapshot_id", ""), told.value("data_added", uint64_t{0})};
    if (type == "status" && progress) progress(std::min(told.value("bytes_done", uint64_t{0}), total), total);
    if (type == "error")
      return fail(fault::backend_failed, "restic cannot back up " +
                                             dump_json(told["item"], {.ascii_only = true}).substr(0, 300) + ": " +
                                             dump_json(told["error"], {.ascii_only = true}).substr(0, 300));
    if (total <= bytes_max) return {};
    return fail(fault::too_large, "The files are larger than " + size_text(bytes_max) + " with their holes");
  };
  auto done = run_restic(repository, call, stop);
  if (done && !stored.first.empty()) return stored;
  if (done) return fail(fault::backend_failed, "restic did not report a snapshot");
  // restic keeps a snapshot that lacks the files that it could not read.
  cancel_token never;
  if (!stored.first.empty() &&
      !run_quietly(repository, {.arguments = {"forget", stored.first}, .patience = open_patience}, never))
    done.error().message += "; delete the incomplete backup " + stored.first;
  return tl::unexpected{done.error()};
}

outcome<std::vector<retention_group>> plan_retention(const restic_repository& repository, const std::string& host,
                                                     const std::string& job, const std::vector<std::string>& options,
                                                     const cancel_token& stop) {
  restic_call call{{"forget", "--dry-run", "--json", "--host=" + host,
                    std::string{"--tag="} + own_tag + ",job=" + percent_encoded(job)}};
  call.arguments.insert(call.arguments.end(), options.begin(), options.end());
  auto listing = TRY(read_listing(repository, call, stop));
  std::vector<retention_group> out;
  for (auto& group : listing.items) out.push_back({backups_in(group["keep"]), backups_in(group["remove"])});
  return out;
}

outcome<void> forget_backups(const restic_repository& repository, const std::set<std::string>& ids,
                             const cancel_token& stop) {
  constexpr size_t arguments_max = 10'000;
  for (auto next = ids.begin(); next != ids.end();) {
    restic_call call{{"forget", "--prune"}};
    while (next != ids.end() && call.arguments.size() < arguments_max) call.arguments.push_back(*next++);
    TRY(run_quietly(repository, call, stop));
  }
  return {};
}

// restic ignores an ID that it does not know.
outcome<void> delete_backup(const restic_repository& repository, const std::string& id, const cancel_token& stop) {
  TRY(check_backup_id(id));
  auto all = TRY(list_backups(repository, stop));
  std::erase_if(all, [&](auto& one) { return !one.id.starts_with(id); });
  if (all.size() != 1) return fail(fault::not_found, "Backup not found");
  if (all.front().of.type == unreadable_backup)
    return fail(fault::corrupt,
                "The backup is unreadable; move the file snapshots/" + all.front().id + " out of the repository");
  return forget_backups(repository, {all.front().id}, stop);
}

outcome<void> check_repository(const restic_repository& repository, int percent, const cancel_token& stop) {
  restic_call call{{"check"}};
  if (percent > 0) call.arguments.push_back("--read-data-subset=" + std::to_string(percent) + '%');
  return run_quietly(repository, call, stop);
}

outcome<void> check_backup_id(std::string_view id) {
  if (id.size() >= 8 && id.size() <= 64 && id.find_first_not_of("0123456789abcdef") == id.npos) return {};
  return fail(fault::invalid, "The ID of a backup must have 8 to 64 hexadecimal digits");
}

outcome<std::string> type_in_backup(const restic_repository& repository, const std::string& id, const std::string& path,
                                    const cancel_token& stop) {
  TRY(check_backup_id(id));
  std::string type;
  restic_call call{.arguments = {"ls", "--json", "--no-lock", id, path}, .patience = list_patience};
  call.take_line = [&](std::string_view line) -> outcome<void> {
    if (auto node = restic_object(line); node.value("path", "") == path) type = node.value("type", "");
    return {};
  };
  TRY(run_restic(repository, call, stop));
  return type.empty() ? fail(fault::not_found, "The backup has no such file") : outcome<std::string>{type};
}

outcome<std::string> read_from_backup(const restic_repository& repository, const std::string& id,
                                      const std::string& path, const cancel_token& stop, int output) {
  TRY(check_backup_id(id));
  return run_restic(repository, {.arguments = {"dump", "--no-lock", id, path}, .output = output}, stop);
}

} // namespace troupe
