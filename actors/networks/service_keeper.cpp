#include "actors/networks/service_keeper.hpp"

#include "runtime/process.hpp"

#include <caf/event_based_actor.hpp>
#include <csignal>

namespace troupe {
namespace {

constexpr unsigned backoff_max = 6; // doublings of 250 ms
constexpr std::chrono::milliseconds reload_pause{10};
constexpr auto healthy_after = std::chrono::seconds{10};

std::string reason_of(const service_spec& by, const std::string& program, const child_exit& how) {
  auto out = program.substr(program.rfind('/') + 1) + " exited and is restarted";
  if (how.signal > 0) return out + " (signal " + std::to_string(how.signal) + ")";
  auto reason = by.reason(how.code);
  return reason.empty() ? out : out + "; the reported cause is " + std::string{reason};
}

} // namespace

service_keeper::service_keeper(services& with, caf::event_based_actor* self, warning_kind warning, std::string project,
                               std::string url)
    : with_{with}, self_{self}, warning_{warning}, project_{std::move(project)}, url_{std::move(url)} {}

void service_keeper::serve(service_spec spec) {
  spec_ = std::move(spec);
  command_ = spec_.command;
  if (command_.empty() && !told_.empty()) lives();
  if (!process_) return run();
  if (command_ != runs_) make_room();
}

void service_keeper::end(const std::string& note, std::function<void()> then) {
  if (!told_.empty()) lives();
  command_.clear();
  runs_.clear();
  if (starting_) // what nobody sees yet
    return when_started_.push_back([me = shared_from_this(), note, then] { me->end(note, then); });
  on_blocking_thread(
      self_, with_,
      [&io = with_.io, note, running = std::exchange(process_, {})]() -> outcome<void> {
        end_service(io, note, running);
        return {};
      },
      [then](const outcome<void>&) { then(); });
}

// The signal would kill a process that has only just started.
void service_keeper::reload() {
  must_reload_ = starting_;
  if (!process_) return;
  if (handles_signal(process_->pid(), SIGHUP)) return process_->signal(SIGHUP);
  send_later(self_, reload_pause, resume{[me = shared_from_this(), life = life_] {
               if (life == me->life_) me->reload();
             }});
}

void service_keeper::run() {
  if (starting_ || process_ || command_.empty()) return;
  starting_ = true;
  auto ended = [actor = handle_of(self_), me = weak_from_this(), life = ++life_](child_exit how) {
    post(actor, resume{[me, life, how] {
           if (auto alive = me.lock()) alive->on_ended(life, how);
         }});
  };
  service_start what{with_.io, spec_.note, command_, spec_.check_free, ended};
  on_blocking_thread(
      self_, with_, [what] { return start_service(what); },
      [me = shared_from_this(), command = command_](outcome<process> done) {
        me->starting_ = false;
        me->enter_started(command, std::move(done));
        for (auto& next : std::exchange(me->when_started_, {})) next();
      });
}

void service_keeper::enter_started(command_line command, outcome<process> done) {
  auto ended = std::exchange(ended_early_, std::nullopt);
  if (!done) return command_ == command ? try_later(done.error().message) : run();
  process_ = std::move(*done);
  runs_ = std::move(command);
  if (command_ != runs_) make_room();
  if (ended) return on_ended(life_, *ended);
  if (must_reload_) reload();
  send_later(self_, healthy_after, resume{[me = shared_from_this(), life = life_] {
               if (life == me->life_ && me->process_) me->lives();
             }});
}

void service_keeper::on_ended(uint64_t life, const child_exit& how) {
  if (life != life_) return;
  if (starting_) { // its starter has not told yet that it runs
    ended_early_ = how;
    return;
  }
  process_.reset();
  if (runs_.empty()) return run(); // it was told to make room for another
  try_later(reason_of(spec_, runs_.front(), how), true);
}

// The next one begins when it has ended.
void service_keeper::make_room() {
  runs_.clear();
  process_->signal(SIGTERM);
}

// That it ended counts each time; that it cannot start is told once for each reason.
void service_keeper::try_later(const std::string& why, bool ended) {
  if (ended || why != told_) {
    log().warn("{}: {}", url_, why);
    raise_warning(with_, warning_, project_, url_, why);
    told_ = why;
  }
  auto wait = std::chrono::milliseconds{250} * ((1u << std::min(failures_++, backoff_max)) - 1);
  send_later(self_, wait, resume{[me = shared_from_this(), life = life_] {
               if (life == me->life_) me->run();
             }});
}

void service_keeper::lives() {
  failures_ = 0;
  told_.clear();
  resolve_warning(with_, warning_, project_, url_);
}

} // namespace troupe
