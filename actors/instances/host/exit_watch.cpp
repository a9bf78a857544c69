#include "actors/instances/host/exit_watch.hpp"

namespace troupe {

struct exit_watch::data {
  unique_fd pidfd;
  loop::handle_ptr handle;
  std::function<void()> ended;
};

exit_watch::exit_watch(loop& on, unique_fd pidfd, std::function<void()> ended, bool is_priority)
    : on_{on}, data_{std::make_shared<data>(data{std::move(pidfd), nullptr, std::move(ended)})} {
  on.post([&on, d = data_, is_priority] {
    if (!d->ended) return; // dropped before it began
    d->handle = on.watch_readable(
        d->pidfd.get(),
        [weak = std::weak_ptr{d}] {
          auto alive = weak.lock();
          if (!alive) return;
          auto call = std::exchange(alive->ended, nullptr);
          alive->handle.reset();
          if (call) call();
        },
        is_priority);
  });
}

exit_watch::~exit_watch() {
  on_.post([d = std::move(data_)] {
    d->ended = nullptr;
    d->handle.reset();
  });
}

} // namespace troupe
