#include "actors/networks/service_keeper.hpp"

#include "runtime/process.hpp"

#include <caf/event_based_actor.hpp>
#include <csignal>

namespace troupe {
namespace {

constexpr unsigned backoff_max = 6; // doublings of 250 ms
constexpr std::chrono::milliseconds reload_pause{10};
constexpr std::chrono::seconds exit_patience{3};
constexpr auto healthy_after = std::chrono::seconds{10};

std::string reason_of(const service_spec& by, const std::string& program, const child_exit& how) {
  auto out = program.substr(program.rfind('/') + 1) + " exited and is restarted";
  if (how.signal > 0) return out + " (signal " + std::to_string(how.signal) + ")";
  auto reason = by.reason(how.code);
  return reason.empty() ? out : out + "; the reported cause is " + std::string{reason};
}

} // namespace

service_keeper::service_keeper(caf::event_based_actor* self, services& with, warning_kind warning, std::string project,
                               std::string url)
    : with_{with}, warning_{warning}, project_{std::move(project)}, url_{std::move(url)}, fibers_{self} {}

void service_keeper::serve(service_spec spec) {
  spec_ = std::move(spec);
  if (spec_.command.empty() && !reported_cause_.empty()) clear_failure();
  if (!process_) return start_if_needed();
  if (spec_.command != running_command_) stop_outdated();
}

void service_keeper::end(const std::string& note) {
  spec_.command.clear();
  static_cast<void>(starting_.lock()); // a process that is starting is not visible yet
  if (!reported_cause_.empty()) clear_failure();
  running_command_.clear();
  const auto ended = run_blocking(with_.blocking, [&io = with_.io, note, running = std::exchange(process_, {})] {
    end_service(io, note, running);
    return outcome<void>{};
  });
  if (!ended) log().warn("{}: its service process was not ended: {}", url_, ended.error().message);
}

// The signal would kill a process that has only just started.
void service_keeper::reload() {
  must_reload_ = !process_ && starting_.is_locked();
  if (!process_) return;
  if (handles_signal(process_->pid(), SIGHUP)) return process_->signal(SIGHUP);
  schedule(reload_pause, [this] { reload(); });
}

void service_keeper::start_if_needed() {
  if (!serves() && !spec_.command.empty()) fibers_.run([this] { start(); });
}

void service_keeper::start() {
  auto locked = starting_.lock();
  const auto command = spec_.command;
  const auto on_exit = fibers_.callback<child_exit>(std::bind_front(&service_keeper::handle_exit, this, ++launches_));
  const service_start request{with_.io, spec_.note, command, spec_.check_free, on_exit};
  auto started = run_blocking(with_.blocking, [&] { return start_service(request); });
  locked.reset();
  if (!started && spec_.command == command) return retry_later(started.error().message, false);
  if (!started) return schedule({}, [this] { start_if_needed(); });

  process_ = std::move(*started);
  running_command_ = command;
  if (spec_.command != command) stop_outdated();
  if (must_reload_) reload();
  schedule(healthy_after, [this] {
    if (process_) clear_failure();
  });
}

void service_keeper::handle_exit(uint64_t launch, const child_exit& exit) {
  if (launch != launches_) return;
  static_cast<void>(starting_.lock()); // its start may not have returned yet
  if (!process_) return;
  process_.reset();
  if (running_command_.empty()) return start_if_needed();
  retry_later(reason_of(spec_, running_command_.front(), exit), true);
}

// Its exit starts the next one.
void service_keeper::stop_outdated() {
  running_command_.clear();
  process_->signal(SIGTERM);
  schedule(exit_patience, [this] {
    if (process_ && running_command_.empty()) process_->signal(SIGKILL);
  });
}

// Each exit is reported. A start that fails is reported once for each cause.
void service_keeper::retry_later(const std::string& cause, bool has_exited) {
  if (has_exited || cause != reported_cause_) {
    log().warn("{}: {}", url_, cause);
    raise_warning(with_, warning_, project_, url_, cause);
    reported_cause_ = cause;
  }
  const auto pause = std::chrono::milliseconds{250} * ((1U << std::min(failures_++, backoff_max)) - 1);
  schedule(pause, [this] { start_if_needed(); });
}

void service_keeper::clear_failure() {
  failures_ = 0;
  reported_cause_.clear();
  resolve_warning(with_, warning_, project_, url_);
}

void service_keeper::schedule(std::chrono::nanoseconds delay, std::function<void()> action) {
  fibers_.start_after(delay, [this, launch = launches_, action = std::move(action)] {
    if (launch == launches_) action();
  });
}

} // namespace troupe
