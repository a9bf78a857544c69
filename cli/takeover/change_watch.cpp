#include "cli/takeover/change_watch.hpp"

#include "cli/base/fields.hpp"
#include "messages/config_key.hpp"
#include "messages/json_text.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

#include <poll.h>
#include <sys/eventfd.h>

namespace troupe {
namespace {

constexpr std::string_view changing_verbs = "created deleted renamed updated restored refreshed started";
// These are files in a volume, or stay behind.
constexpr std::string_view harmless_actions = "instance-file-* instance-metadata-* instance-log-* instance-backup-* "
                                              "storage-volume-backup-* warning-*";

} // namespace

outcome<std::unique_ptr<change_watch>> change_watch::start(const old_server& old) {
  std::unique_ptr<change_watch> out{new change_watch{old.title}};
  auto* self = out.get();
  out->events_ = TRY(websocket::open(old.api().http(), "/1.0/events?type=lifecycle&all-projects=true",
                                     [self](auto, auto event) { self->take(event); }));
  out->ended_.reset(eventfd(0, EFD_CLOEXEC));
  if (!out->ended_) return fail_errno(errno, "Cannot follow the events of " + old.title);
  out->reader_ = std::thread{[self] {
    pollfd watched[] = {{self->events_->fd(), 0, 0}, {self->ended_.get(), POLLIN, 0}};
    while (watched[1].revents == 0 && (watched[0].events = self->receive()) != 0) poll(watched, 2, -1);
  }};
  return out;
}

change_watch::~change_watch() {
  if (reader_.joinable() && eventfd_write(ended_.get(), 1) == 0) reader_.join();
}

void change_watch::take(std::string_view event) {
  auto parsed = try_parse_json(event);
  if (!first_change_.empty() || !parsed.contains("metadata")) return;
  auto action = text_of(parsed["metadata"], "action");
  if (has_word(changing_verbs, action.substr(action.rfind('-') + 1)) && !matches_key(harmless_actions, action))
    first_change_ = action + ' ' + text_of(parsed["metadata"], "source");
}

// Returns what to poll for; 0: the stream has ended.
short change_watch::receive() {
  std::lock_guard lock{lock_};
  is_open_ = is_open_ && events_->work();
  return is_open_ ? events_->wants() : short{0};
}

outcome<void> change_watch::require_no_change(bool has_stopped) {
  if (receive() == 0 && !has_stopped) return fail(fault::unavailable, title_ + " has closed its event stream");
  std::lock_guard lock{lock_};
  if (first_change_.empty()) return {};
  return fail(fault::busy, title_ + " was changed meanwhile (" + first_change_ + "); stop its clients, and try again");
}

} // namespace troupe
