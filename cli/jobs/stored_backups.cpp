#include "cli/jobs/stored_backups.hpp"

#include "cli/base/fields.hpp"
#include "cli/list/local_time.hpp"
#include "cli/list/text.hpp"
#include "messages/percent.hpp"
#include "messages/time.hpp"
#include "messages/try.hpp"

#include <ctime>
#include <iostream>
#include <set>

namespace troupe {

outcome<stored_backups> stored_backups::list(const invocation& call, remote on, const std::string& job) {
  stored_backups out{std::move(on), "/1.0/backup-jobs/" + percent_encoded(job) + "/backups"};
  out.all = TRY(out.on.at.get(out.on.url(out.path)));
  auto is_unreadable = [](const nlohmann::json& one) { return text_of(one, "type") == "unreadable"; };
  for (auto& one : out.all)
    if (is_unreadable(one)) out.unreadable.push_back(text_of(one, "id"));
  std::erase_if(out.all.get_ref<nlohmann::json::array_t&>(), is_unreadable);
  if (auto& host = call.text("--host"); !host.empty())
    std::erase_if(out.all.get_ref<nlohmann::json::array_t&>(), [&](auto& one) { return text_of(one, "host") != host; });
  std::erase_if(out.all.get_ref<nlohmann::json::array_t&>(),
                [&](auto& one) { return !text_of(one, "server").starts_with(call.text("--server")); });
  return out;
}

std::string stored_backups::url(const nlohmann::json& backup, const std::string& below,
                                const std::string& query) const {
  return on.url(path + '/' + percent_encoded(text_of(backup, "id")) + below, query);
}

outcome<void> stored_backups::keep_until(const invocation& call) {
  if (!call.flag("--at")) return {};
  auto until = TRY(parse_typed_time(call.text("--at")));
  std::erase_if(all.get_ref<nlohmann::json::array_t&>(),
                [&](auto& one) { return from_rfc3339(text_of(one, "created_at")).value_or(0) > until; });
  return {};
}

void stored_backups::prefer(const std::function<bool(const nlohmann::json&)>& fits) {
  if (auto& list = all.get_ref<nlohmann::json::array_t&>(); std::ranges::any_of(list, fits))
    std::erase_if(list, std::not_fn(fits));
}

outcome<void> stored_backups::check_one_server() const {
  std::map<std::string, std::pair<std::string, std::string>> times; // of the first and the last backup
  std::string previous;
  size_t changes = 0;
  for (const auto& one : all) {
    auto server = text_of(one, "server").substr(0, 8), time = local_time(text_of(one, "created_at"));
    if (server.empty()) continue;
    times.try_emplace(server, time, time).first->second.second = time;
    changes += std::exchange(previous, server) != server ? 1 : 0;
  }
  if (times.size() < 2) return {};
  std::string text = "Several servers have stored such backups under one host name; --server chooses one:";
  for (const auto& [server, span] : times) text += ' ' + server + " (" + span.first + " to " + span.second + ')';
  if (changes > times.size()) return fail(fault::invalid, text);
  std::cerr << "Warning: " << printable(text) << '\n';
  return {};
}

outcome<void> stored_backups::check_one_host() const {
  std::set<std::string> hosts;
  for (auto& one : all) hosts.insert(text_of(one, "host"));
  if (hosts.size() < 2) return check_one_server();
  return fail(fault::invalid,
              "The repository has such backups of several hosts; choose one with --host: " + joined(hosts, ", "));
}

outcome<void> stored_backups::check_readable() const {
  if (unreadable.empty()) return {};
  return fail(fault::corrupt, "The repository is damaged, and the latest backup may be unreadable. Repair these files, "
                              "or move them out of it to use the other backups: snapshots/" +
                                  joined(unreadable, ", snapshots/"));
}

std::string subject_of_backup(const nlohmann::json& backup) {
  if (text_of(backup, "type") == "server") return "@config";
  auto pool = text_of(backup, "pool");
  return (pool.empty() ? "" : pool + '/') + text_of(backup, "name");
}

void print_created_resources(const nlohmann::json& titles, bool is_dry) {
  for (auto& each : titles) {
    auto title = each.get<std::string>();
    bool is_job = title.starts_with("backup job ") || title.starts_with("replication job ");
    std::cout << (is_dry ? "Would create " : "Created ") << printable(title)
              << (is_job ? " (paused; set paused=false when no other server runs it)\n" : "\n");
  }
}

// The list shows "2026/01/31 14:00:05 CET", which must be accepted too.
outcome<int64_t> parse_typed_time(std::string_view typed) {
  constexpr std::pair<const char*, int> forms[] = {{"%Y-%m-%d %H:%M:%S", 1}, {"%Y-%m-%d %H:%M", 60}, {"%Y-%m-%d", 0}};
  std::string text{trimmed(typed)};
  if (auto exact = from_rfc3339(text)) return text.find('.') == text.npos ? *exact + second_ns - 1 : *exact;
  std::ranges::replace(text, '/', '-');
  if (text.size() > 10 && text[10] == 'T') text[10] = ' ';
  for (auto [form, seconds] : forms) {
    tm parts{};
    const char* rest = strptime(text.c_str(), form, &parts);
    if (!rest || parts.tm_year < 70 || parts.tm_year > 300) continue;
    auto day = parts.tm_mday;
    parts.tm_isdst = -1;
    auto zone = trimmed(rest);
    auto begin = zone == "UTC" ? timegm(&parts) : mktime(&parts);
    if (parts.tm_mday != day || (!zone.empty() && zone != "UTC" && zone != parts.tm_zone)) break;
    ++parts.tm_mday;
    parts.tm_isdst = -1;
    auto end = seconds > 0 ? begin + seconds : zone == "UTC" ? timegm(&parts) : mktime(&parts);
    return end * second_ns - 1;
  }
  return fail(fault::invalid,
              '"' + std::string{typed} +
                  "\" is not a time like 2026-01-31, \"2026-01-31 14:00\" or 2026-01-31T14:00:00+01:00");
}

} // namespace troupe
