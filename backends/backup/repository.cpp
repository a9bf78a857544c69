#include "backends/backup/repository.hpp"

#include "backends/backup/staging.hpp"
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
constexpr std::string_view pin_tag = "pinned", size_tag = "size=";

constexpr std::pair<std::string_view, std::string backup_identity::*> identity_tags[] = {
    {"job=", &backup_identity::job},         {"type=", &backup_identity::type},
    {"project=", &backup_identity::project}, {"pool=", &backup_identity::pool},
    {"name=", &backup_identity::name},       {"origin=", &backup_identity::origin},
    {"id=", &backup_identity::id},           {"server=", &backup_identity::server},
    {"set=", &backup_identity::set},         {"project_id=", &backup_identity::project_id},
};

nlohmann::json restic_object(std::string_view line) {
  auto parsed = parse_json_text(line);
  return parsed && parsed->is_object() ? std::move(*parsed) : nlohmann::json::object();
}

stored_backup backup_in(const nlohmann::json& snapshot) {
  stored_backup out{snapshot.value("id", ""), from_rfc3339(snapshot.value("time", "")).value_or(0), {}};
  out.of.host = snapshot.value("hostname", "");
  out.size = snapshot.value("/summary/total_bytes_processed"_json_pointer, uint64_t{0});
  for (auto& tag : snapshot.value("tags", std::vector<std::string>{})) {
    out.is_pinned |= tag == pin_tag;
    if (tag.starts_with(size_tag)) out.size = parse_number<uint64_t>(tag.substr(size_tag.size())).value_or(0);
    for (auto [prefix, field] : identity_tags)
      if (tag.starts_with(prefix)) out.of.*field = percent_decoded(tag.substr(prefix.size())).value_or("");
  }
  return out;
}

outcome<void> run_quietly(const restic_repository& repository, restic_call call, const cancel_token& stop) {
  call.take_line = [](std::string_view) { return outcome<void>{}; };
  return run_restic(repository, call, stop).map([](auto&&) {});
}

/// For the error of a call that reads only the repository's own files. restic has many messages for a key or config
/// file that it cannot use, and crashes on some. Whatever the cause is, no backup can be restored.
error observe_unreadable(const restic_repository& repository, error why) {
  if (why.code == fault::backend_failed && !is_disk_full(why) && repository.observe)
    repository.observe(repository_finding::unavailable);
  return why;
}

/// For the lines of `restic check`, which would go on to wait most of a minute for each use of that pack.
outcome<void> stop_at_missing_pack(std::string_view line) {
  if (!line.starts_with("pack ") || !line.ends_with(": does not exist")) return {};
  return fail(fault::corrupt, std::string{repository_damaged_message} + ": " + std::string{line});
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

// restic 0.14 reports only the number of the error.
std::string unreadable_file_text(const nlohmann::json& report) {
  constexpr size_t shown_bytes = 200;
  auto shown = [](const nlohmann::json& value) {
    return dump_json(value, {.ascii_only = true}).substr(0, shown_bytes);
  };
  auto cause = report.value("error", nlohmann::json::object());
  auto message = cause.value("message", "");
  auto reason = cause["Err"].is_number() ? std::generic_category().message(cause["Err"].get<int>())
                : message.empty()        ? shown(cause)
                                         : shown(trimmed(message.substr(message.rfind(':') + 1)));
  return "restic cannot back up " + shown(report.value("item", "")) + ": " + reason +
         ". The key backups.exclude can omit it";
}

// Such as "parts of X not found in the repository index". restic 0.14 prints only the errors of system calls.
bool may_concern_parent(const nlohmann::json& report) {
  auto cause = dump_json(report.value("error", nlohmann::json::object()));
  return cause == "{}" || cause == R"({"Err":null})" || cause.find("the repository") != std::string::npos;
}

// restic keeps a snapshot that lacks the files that it could not read.
outcome<void> forget_incomplete(const restic_repository& repository, const std::string& id) {
  cancel_token never;
  return id.empty() ? outcome<void>{}
                    : run_quietly(repository, {.arguments = {"forget", id}, .patience = open_patience}, never);
}

} // namespace

std::string backup_identity::path() const {
  if (type == "server") return type;
  auto within = percent_encoded(project) + '/' + (pool.empty() ? "" : percent_encoded(pool) + '/');
  return (pool.empty() ? "instance/" : "volume/") + within + percent_encoded(name);
}

outcome<void> open_repository(const restic_repository& repository, const cancel_token& stop) {
  restic_call call{.arguments = {"cat", "config", "--no-lock"}, .patience = open_patience};
  call.take_line = [](std::string_view line) -> outcome<void> { // restic 0.18 would try again for 15 minutes
    if (line.find("bucket does not exist") == std::string_view::npos) return {};
    return fail(fault::not_found, std::string{repository_missing_message} + ": its bucket does not exist");
  };
  return run_restic(repository, call, stop)
      .map([](auto&&) {})
      .map_error(std::bind_front(observe_unreadable, repository));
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
  auto listing = TRY(read_listing(repository, call, stop).map_error(std::bind_front(observe_unreadable, repository)));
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
                                                       const backup_content& content, const progress_sink& progress,
                                                       const cancel_token& stop) {
  restic_call call{{"backup", "--json", "--host=" + of.host, "--tag", own_tag}, of.path(), &content.mounts};
  if (content.size > 0) call.arguments.push_back("--tag=" + std::string{size_tag} + std::to_string(content.size));
  for (const auto& pattern : content.excluded)
    call.arguments.push_back(std::string{"--exclude="} + staging_directory + '/' + of.path() + pattern);
  for (auto [prefix, field] : identity_tags)
    if (!(of.*field).empty()) call.arguments.push_back("--tag=" + std::string{prefix} + percent_encoded(of.*field));
  call.arguments.emplace_back("backup");
  std::pair<std::string, uint64_t> stored;
  bool has_damaged_parent = false;
  call.take_line = [&](std::string_view line) -> outcome<void> {
    auto told = restic_object(line);
    auto type = told.value("message_type", "");
    auto total = told.value("total_bytes", uint64_t{0});
    if (type == "summary") stored = {told.value("snapshot_id", ""), told.value("data_added", uint64_t{0})};
    if (type == "status" && progress) progress(std::min(told.value("bytes_done", uint64_t{0}), total), total);
    has_damaged_parent |= type == "error" && may_concern_parent(told);
    if (type == "error") return fail(fault::backend_failed, unreadable_file_text(told));
    if (total <= content.bytes_max) return {};
    return fail(fault::too_large, "The files are larger than " + size_text(content.bytes_max) + " with their holes");
  };
  auto done = run_restic(repository, call, stop);
  if (has_damaged_parent && forget_incomplete(repository, stored.first)) {
    if (repository.warn) repository.warn("The previous backup may be damaged, so all files were read again");
    stored = {};
    call.arguments.emplace_back("--force");
    done = run_restic(repository, call, stop);
    // The files can be read, so the errors were those of the previous backup.
    if (done && repository.observe) repository.observe(repository_finding::damaged);
  }
  if (done && !stored.first.empty()) return stored;
  if (done) return fail(fault::backend_failed, "restic did not report a snapshot");
  if (!forget_incomplete(repository, stored.first))
    done.error().message += "; delete the incomplete backup " + stored.first;
  return tl::unexpected{done.error()};
}

outcome<void> forget_in_repository(const restic_repository& repository, const std::set<std::string>& ids,
                                   const cancel_token& stop) {
  constexpr size_t arguments_max = 10'000;
  for (auto next = ids.begin(); next != ids.end();) {
    restic_call call{{"forget"}};
    while (next != ids.end() && call.arguments.size() < arguments_max) call.arguments.push_back(*next++);
    TRY(run_quietly(repository, call, stop));
  }
  return {};
}

outcome<void> prune_repository(const restic_repository& repository, bool repacks, const cancel_token& stop) {
  restic_call call{{"prune"}};
  if (!repacks) call.arguments.emplace_back("--max-repack-size=1");
  return run_quietly(repository, call, stop);
}

outcome<stored_backup> find_backup(const std::vector<stored_backup>& all, const std::string& id) {
  TRY(check_backup_id(id));
  auto matches = [&](const auto& one) { return one.id.starts_with(id); };
  if (std::ranges::count_if(all, matches) != 1) return fail(fault::not_found, "Backup not found");
  const auto& found = *std::ranges::find_if(all, matches);
  if (found.of.type != unreadable_backup) return found;
  return fail(fault::corrupt,
              "The backup is unreadable; move the file snapshots/" + found.id + " out of the repository");
}

outcome<void> pin_backup(const restic_repository& repository, const std::string& id, bool is_pinned,
                         const cancel_token& stop) {
  return run_quietly(repository, {{"tag", is_pinned ? "--add" : "--remove", std::string{pin_tag}, id}}, stop);
}

outcome<void> add_password(const restic_repository& repository, const std::string& password, const cancel_token& stop) {
  if (open_repository(with_password(repository, password), stop)) return {};
  std::vector<restic_mount> file(1);
  file[0].word = "file=new/password";
  file[0].first = TRY(memory_file(password));
  TRY(run_quietly(repository, {{"key", "add", "--new-password-file=new/password"}, "key", &file}, stop));
  return open_repository(with_password(repository, password), stop);
}

outcome<void> remove_password(const restic_repository& repository, const std::string& password,
                              const cancel_token& stop) {
  for (std::set<std::string> removed;;) {
    auto keys = read_listing(with_password(repository, password), {{"key", "list", "--json"}}, stop);
    if (!keys && keys.error().code == fault::invalid) return {};
    std::string id;
    for (auto listing = TRY(keys); const auto& key : listing.items)
      if (key.value("current", false)) id = key.value("id", "");
    if (id.empty() || !removed.insert(id).second)
      return fail(fault::backend_failed, "restic did not remove the key " + id);
    TRY(run_quietly(repository, {{"key", "remove", id}}, stop));
  }
}

outcome<void> check_repository(const restic_repository& repository, int percent, const cancel_token& stop) {
  restic_call call{.arguments = {"check"}, .take_line = stop_at_missing_pack};
  if (percent > 0) call.arguments.push_back("--read-data-subset=" + std::to_string(percent) + '%');
  TRY(run_restic(repository, call, stop).map_error(std::bind_front(observe_unreadable, repository)));
  return {};
}

outcome<void> check_backup_id(std::string_view id) {
  if (id.size() >= 8 && id.size() <= 64 && id.find_first_not_of("0123456789abcdef") == id.npos) return {};
  return fail(fault::invalid, "The ID of a backup must have 8 to 64 hexadecimal digits");
}

} // namespace troupe
