#include "gateway/views/directory_waits.hpp"

#include "messages/unique_fd.hpp"

#include <map>
#include <mutex>
#include <sys/inotify.h>

namespace troupe {
namespace {

struct directory_waits {
  using key = std::pair<int, uint64_t>; // the watch, and a serial number
  struct wait {
    std::function<void()> then;
    loop::handle_ptr timer = nullptr;
  };

  /// On the loop.
  void finish(key first, key last) {
    std::vector<wait> ended;
    {
      const std::lock_guard guard{lock};
      for (auto at = all.lower_bound(first); at != all.end() && at->first <= last; at = all.erase(at))
        ended.push_back(std::move(at->second));
      if (all.empty()) readable.reset();
    }
    for (auto& each : ended) each.then();
  }

  void read_events() {
    alignas(inotify_event) char bytes[4096];
    for (ssize_t at = 0, size = ::read(events.get(), bytes, sizeof bytes); at < size;) {
      const auto& event = *reinterpret_cast<inotify_event*>(bytes + at);
      finish({event.wd, 0}, {event.wd, UINT64_MAX});
      at += static_cast<ssize_t>(sizeof event + event.len);
    }
  }

  std::mutex lock;
  unique_fd events;
  loop::handle_ptr readable;
  std::map<key, wait> all;
  uint64_t serial = 0;
};

} // namespace

outcome<std::function<void()>> await_directory_change(loop& on, const std::string& directory,
                                                      std::chrono::seconds patience, std::function<void()> then) {
  static auto& waits = *new directory_waits; // its handles must not be closed after their loop
  const std::lock_guard guard{waits.lock};
  if (!waits.events) waits.events.reset(inotify_init1(IN_CLOEXEC | IN_NONBLOCK));
  int watch = waits.events ? inotify_add_watch(waits.events.get(), directory.c_str(),
                                               IN_ONESHOT | IN_MODIFY | IN_CREATE | IN_MOVE_SELF)
                           : -1;
  if (watch < 0 && errno == ENOENT)
    watch = inotify_add_watch(waits.events.get(), directory.substr(0, directory.rfind('/')).c_str(),
                              IN_ONESHOT | IN_CREATE);
  if (watch < 0) return fail_errno(errno, "Cannot watch the log (fs.inotify.max_user_instances, max_user_watches)");
  const directory_waits::key key{watch, ++waits.serial};
  waits.all[key].then = std::move(then);
  auto finish = [key] { waits.finish(key, key); };
  on.post([&on, key, patience, finish] {
    const std::lock_guard again{waits.lock};
    if (!waits.all.contains(key)) return;
    waits.all[key].timer = on.after(patience, finish);
    if (!waits.readable) waits.readable = on.watch_readable(waits.events.get(), [] { waits.read_events(); });
  });
  return [&on, finish] { on.post(finish); };
}

} // namespace troupe
