#include "actors/cluster/fence_guard.hpp"

#include "messages/try.hpp"
#include "runtime/process.hpp"

namespace troupe {
namespace {

/// Blocks. While no guard can be started, this does the guard's work.
outcome<std::shared_ptr<child>> adopt_or_start_guard(const services& with, const std::function<void()>& on_exit) {
  if (auto own_fence = fence_of(with.dir); own_fence.is_closed())
    own_fence.kill_inside(lxc::cgroup_tree{cgroup_prefix_of(with.dir)});
  const auto command = guard_command(with.dir);
  const auto pid = find_process(command);
  return TRY(pid != 0 ? adopt(with.io, pid, process_start_time(pid), on_exit)
                      : spawn(with.io, {command}, [on_exit](child_exit) { on_exit(); }));
}

} // namespace

outcome<void> fence_guard::ensure_running() {
  static constexpr std::chrono::milliseconds restart_pause{500};
  const auto locked = starting_.lock();
  if (process_ || !fence_of(with_.dir).deadline()) return {};

  const auto has_exited = std::make_shared<bool>();
  const auto on_exit = callbacks_.callback<>([this, has_exited] {
    *has_exited = true;
    process_.reset();
    restarts_.request_after(restart_pause);
  });
  auto started = run_blocking(threads_, [&with = with_, on_exit] { return adopt_or_start_guard(with, on_exit); });
  if (!started) {
    restarts_.request_after(restart_pause);
    return tl::unexpected{started.error()};
  }
  if (*has_exited) return fail(fault::backend_failed, "troupe-fence exited immediately");
  process_ = std::move(*started);
  return {};
}

} // namespace troupe
