#include "gateway/migration/progress.hpp"

#include "actors/operations/operations.hpp"

#include <format>

namespace troupe {
namespace {

using report_clock = std::chrono::steady_clock;

constexpr std::chrono::milliseconds report_period{500};
constexpr const char *text_key = "fs_progress", *dirty_rate_key = "migration_dirty_rate",
                     *expected_key = "migration_expected_downtime_ms", *downtime_key = "migration_downtime_ms",
                     *pause_key = "paused"; // only between the servers

std::string amount(double bytes) {
  static constexpr const char* units[] = {"B", "kB", "MB", "GB", "TB"};
  size_t unit = 0;
  for (; bytes >= 1000 && unit + 1 < std::size(units); ++unit) bytes /= 1000;
  return std::format("{:.2f}{}", bytes, units[unit]);
}

} // namespace

void transfer_reporter::show(const std::string& key, const std::string& text, uint64_t bytes) {
  post(with_.find(role::operations), operation_progress{operation_, key, text, bytes > 0 ? "bytes" : "", bytes, 0});
  if (auto link = link_.lock()) link->report(key, text);
}

transfer_progress transfer_reporter::of_bytes() {
  struct state {
    std::string part;
    uint64_t bytes = 0, all = 0;
    report_clock::time_point began, shown;
  };
  return [self = shared_from_this(), now = std::make_shared<state>()](const std::string& part, uint64_t bytes) {
    auto time = report_clock::now();
    if (now->part != part) *now = {part, 0, now->all, time, time};
    now->bytes += bytes;
    now->all += bytes;
    if (time - now->shown < report_period || self->shows_memory_) return;
    now->shown = time;
    auto sent = static_cast<double>(now->bytes), took = std::chrono::duration<double>(time - now->began).count();
    self->show(text_key, part + ": " + amount(sent) + " (" + amount(sent / took) + "/s)", now->all);
  };
}

terms_sink transfer_reporter::of_terms() {
  return [self = shared_from_this()](const transfer_header& answer) {
    self->show("migration_transport", answer.streams.empty() ? "rsync" : answer.streams);
    if (!answer.fallback.empty()) self->show("migration_fallback", answer.fallback);
    if (answer.resumes) self->show("migration_resumed", "true");
    if (answer.compresses.value_or(false))
      self->show("migration_compression", "zstd");
    else if (wants_compression(self->with_.db.read()))
      self->show("migration_compression", "none: the other server does not support zstd");
  };
}

void transfer_reporter::show_memory(const std::string& instance, const memory_progress& now) {
  shows_memory_ = true;
  show(dirty_rate_key, std::to_string(now.dirty_rate));
  show(expected_key, std::to_string(now.expected_downtime));
  show(text_key, instance + ": memory, " + amount(static_cast<double>(now.remaining)) + " left (dirty rate " +
                     amount(static_cast<double>(now.dirty_rate)) + "/s, expected downtime " +
                     std::to_string(now.expected_downtime) + " ms" +
                     (now.throttle > 0 ? ", slowed down by " + std::to_string(now.throttle) + "%)" : ")"));
}

void transfer_reporter::note_pause() {
  paused_at_ = report_clock::now();
  if (auto link = link_.lock()) link->report(pause_key, "");
}

void transfer_reporter::show_downtime() {
  auto since = paused_at_.load();
  if (since == report_clock::time_point{}) return;
  auto took = std::chrono::ceil<std::chrono::milliseconds>(report_clock::now() - since);
  post(with_.find(role::operations), operation_progress{operation_, downtime_key, std::to_string(took.count())});
}

void transfer_reporter::take_report(const std::string& key, std::string text) {
  if (key == pause_key) return note_pause();
  std::ranges::replace_if(
      text, [](unsigned char c) { return c < 0x20 || c >= 0x7f; }, '?');
  if (key == text_key || key == dirty_rate_key || key == expected_key) show(key, text);
}

} // namespace troupe
