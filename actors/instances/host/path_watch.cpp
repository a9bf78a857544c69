#include "actors/instances/host/path_watch.hpp"

#include "messages/unique_fd.hpp"
#include "runtime/log.hpp"

#include <array>
#include <cstring>
#include <filesystem>
#include <set>
#include <sys/inotify.h>
#include <unistd.h>

namespace troupe {

struct path_watch::data {
  std::vector<std::string> paths;
  std::function<void()> changed;
  unique_fd inotify;
  loop::handle_ptr handle;
  std::set<std::pair<int, std::string>> names; // by watch descriptor: the entries that lead to the paths

  /// Watches each existing directory on the way, from the root down: one that appears later is reported by its parent.
  outcome<void> add_watches() {
    constexpr uint32_t mask = IN_CREATE | IN_DELETE | IN_MOVED_FROM | IN_MOVED_TO | IN_ONLYDIR;
    names.clear();
    for (auto& path : paths) {
      std::filesystem::path directory{"/"};
      for (const auto& name : std::filesystem::path{path}.relative_path()) {
        int watch = inotify_add_watch(inotify.get(), directory.c_str(), mask);
        if (watch < 0 && (errno == ENOENT || errno == ENOTDIR)) break;
        if (watch < 0) return fail_errno(errno, "Cannot watch " + directory.string());
        names.emplace(watch, name.string());
        directory /= name;
      }
    }
    return {};
  }

  bool concerns_a_path(std::string_view events) const {
    for (inotify_event event{}; events.size() >= sizeof event; events.remove_prefix(sizeof event + event.len)) {
      std::memcpy(&event, events.data(), sizeof event);
      auto name = events.substr(sizeof event, event.len);
      if ((event.mask & (IN_Q_OVERFLOW | IN_UNMOUNT)) != 0) return true;
      if (names.contains({event.wd, std::string{name.substr(0, name.find('\0'))}})) return true;
    }
    return false;
  }

  void read_events() {
    std::array<char, 16384> buffer{};
    auto size = ::read(inotify.get(), buffer.data(), buffer.size());
    if (size <= 0 || !concerns_a_path({buffer.data(), static_cast<size_t>(size)})) return;
    if (auto watched = add_watches(); !watched) log().error("{}", watched.error().message);
    changed();
  }
};

outcome<std::unique_ptr<path_watch>> path_watch::start(loop& on, std::vector<std::string> paths,
                                                       std::function<void()> changed) {
  auto it = std::make_shared<data>();
  it->paths = std::move(paths);
  it->changed = std::move(changed);
  it->inotify.reset(inotify_init1(IN_CLOEXEC | IN_NONBLOCK));
  if (!it->inotify) return fail_errno(errno, "Cannot watch " + it->paths.front());
  if (auto watched = it->add_watches(); !watched) return tl::unexpected{watched.error()};
  return std::unique_ptr<path_watch>{new path_watch{on, std::move(it)}};
}

path_watch::path_watch(loop& on, std::shared_ptr<data> it) : on_{on}, data_{std::move(it)} {
  on.post(
      [&on, d = data_] { d->handle = on.watch_readable(d->inotify.get(), [raw = d.get()] { raw->read_events(); }); });
}

path_watch::~path_watch() {
  on_.post([d = std::move(data_)] { d->handle.reset(); });
}

const std::vector<std::string>& path_watch::paths() const { return data_->paths; }

} // namespace troupe
