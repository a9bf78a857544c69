#include "runtime/supervisor.hpp"

#include "runtime/actor_error.hpp"
#include "runtime/log.hpp"

#include <algorithm>
#include <caf/actor_clock.hpp>
#include <caf/actor_system.hpp>
#include <caf/send.hpp>
#include <caf/stateful_actor.hpp>
#include <deque>
#include <optional>
#include <stdexcept>
#include <utility>

namespace troupe {
namespace {

constexpr std::chrono::seconds stop_timeout{5};

class supervisor_state {
public:
  using actor_type = caf::stateful_actor<supervisor_state>;
  static inline const char* name = "supervisor";

  supervisor_state() = default;
  supervisor_state(const supervisor_state&) = delete;
  supervisor_state& operator=(const supervisor_state&) = delete;
  ~supervisor_state() { // killed or crashed: no child may outlive its supervisor
    for (auto& child : running_)
      if (child) caf::anon_send_exit(child, caf::exit_reason::kill);
  }

  void begin(actor_type* self, supervisor_spec spec) {
    self_ = self;
    spec_ = std::move(spec);
    running_.resize(spec_.children.size());
    for (size_t i = 0; i < running_.size(); ++i) {
      bool duplicate = index_of(id(i)) != i;
      if (duplicate) log().error("Two actors below {} are named {}", spec_.name, id(i));
      if (duplicate || !start(i)) return stop(caf::exit_reason::kill);
    }
  }

  caf::result<caf::actor> find(const std::string& child) const {
    auto i = index_of(child);
    if (i == running_.size()) return to_caf({fault::not_found, "No actor " + child + " below " + spec_.name});
    if (!running_[i]) return to_caf({fault::busy, "The actor " + child + " is not running just now"});
    return running_[i];
  }

  void child_ended(const caf::down_msg& msg) {
    auto i = index_of(msg.source.id());
    if (i == running_.size()) return;
    running_[i] = nullptr;
    if (!stopping_ || i < stopping_->first || i >= stopping_->end) {
      auto why = self_->system().render(msg.reason);
      if (msg.reason && msg.reason != caf::exit_reason::normal && msg.reason != caf::exit_reason::user_shutdown)
        log().error("The actor {} below {} failed: {}", id(i), spec_.name, why);
      pending_.push_back(restart_after(i, std::move(why)));
    }
    advance();
  }

  void stop_timed_out(caf::actor_id child) {
    auto i = index_of(child);
    if (i == running_.size()) return;
    log().warn("The actor {} below {} did not stop in time, and is killed", id(i), spec_.name);
    self_->send_exit(running_[i], caf::exit_reason::kill);
  }

  void stop(caf::error reason) {
    if (exit_reason_) return;
    exit_reason_ = std::move(reason);
    stopping_ = restart{0, running_.size(), ""};
    advance();
  }

private:
  /// The children from `first`, which has ended, to before `end` are stopped in reverse order and started again.
  struct restart {
    size_t first, end;
    std::string why;
  };

  const std::string& id(size_t i) const { return spec_.children[i].id; }

  /// Both return the number of children if there is no such child.
  size_t index_of(const std::string& child) const {
    return static_cast<size_t>(std::ranges::find(spec_.children, child, &actor_spec::id) - spec_.children.begin());
  }
  size_t index_of(caf::actor_id child) const {
    auto at = std::ranges::find_if(running_, [child](auto& each) { return each && each.id() == child; });
    return static_cast<size_t>(at - running_.begin());
  }

  restart restart_after(size_t i, std::string why) const {
    return {i, spec_.on_failure == strategy::one_for_one ? i + 1 : running_.size(), std::move(why)};
  }

  bool start(size_t i) {
    try {
      running_[i] = spec_.children[i].start(self_);
      if (!running_[i]) throw std::runtime_error{"no actor"};
      self_->monitor(running_[i]);
      return true;
    } catch (const std::exception& e) {
      log().error("Cannot start the actor {} below {}: {}", id(i), spec_.name, e.what());
      return false;
    }
  }

  bool too_many_restarts() {
    auto now = self_->system().clock().now();
    restarts_.push_back(now);
    while (restarts_.front() + spec_.restart_period < now) restarts_.pop_front();
    return restarts_.size() > spec_.restarts_max;
  }

  /// Works through the restarts, one at a time, until it has to wait for a child to end.
  void advance() {
    while (stopping_ || !pending_.empty()) {
      if (!stopping_) {
        auto next = std::move(pending_.front());
        pending_.pop_front();
        if (running_[next.first]) continue; // restarted along with another child
        if (too_many_restarts()) {
          log().error("The actor {} fails too often: the supervisor {} gives up", id(next.first), spec_.name);
          return stop(caf::exit_reason::kill);
        }
        stopping_ = std::move(next);
      }
      for (size_t i = stopping_->end; i > stopping_->first; --i)
        if (running_[i - 1]) return ask_to_stop(running_[i - 1]);
      if (exit_reason_) return self_->quit(exit_reason_);
      start_again(*std::exchange(stopping_, std::nullopt));
    }
  }

  void ask_to_stop(const caf::actor& child) {
    if (std::exchange(asked_, child.id()) == child.id()) return;
    self_->send_exit(child, caf::exit_reason::user_shutdown);
    self_->delayed_send(self_, stop_timeout, caf::tick_atom::value, child.id());
  }

  void start_again(const restart& which) {
    for (size_t i = which.first; i < which.end; ++i) {
      if (!start(i)) return pending_.push_front(restart_after(i, which.why)); // counts as a restart, so retries end
      if (spec_.on_restart) spec_.on_restart(id(i), which.why);
    }
  }

  actor_type* self_ = nullptr;
  supervisor_spec spec_;
  std::vector<caf::actor> running_;                   // by index in spec_.children; empty: not running
  std::deque<caf::actor_clock::time_point> restarts_; // within the last period
  std::deque<restart> pending_;
  std::optional<restart> stopping_;
  caf::actor_id asked_ = 0; // the child that was last asked to stop
  caf::error exit_reason_;  // set once the supervisor itself is stopping
};

caf::behavior supervise(supervisor_state::actor_type* self, supervisor_spec spec) {
  self->set_down_handler([self](caf::down_msg& msg) { self->state.child_ended(msg); });
  self->set_exit_handler([self](caf::exit_msg& msg) {
    if (msg.reason) self->state.stop(std::move(msg.reason));
  });
  self->state.begin(self, std::move(spec));
  return {
      [self](caf::get_atom, const std::string& id) { return self->state.find(id); },
      [self](caf::tick_atom, caf::actor_id child) { self->state.stop_timed_out(child); },
  };
}

} // namespace

caf::actor spawn_supervisor(caf::actor_system& system, supervisor_spec spec) {
  return system.spawn(supervise, std::move(spec));
}

caf::actor spawn_supervisor(caf::event_based_actor* parent, supervisor_spec spec) {
  return parent->spawn(supervise, std::move(spec));
}

} // namespace troupe
