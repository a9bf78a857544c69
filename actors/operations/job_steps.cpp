#include "actors/operations/job.hpp"
#include "actors/operations/job_kinds.hpp"
#include "actors/operations/operation_record.hpp"
#include "runtime/test_points.hpp"

namespace troupe {

size_t job_context::index_of(const job_step& which) {
  for (size_t index = 0; index < steps_.size(); ++index)
    if (steps_[index].read([&](auto known) { return view(known.getKind()) == which.kind; })) return index;
  steps_.push_back(message<schema::Step>::make([&](schema::Step::Builder added) {
    added.setKind(which.kind);
    added.setTitle(which.title);
    operation_.read([&](schema::Operation::Reader before) {
      for (auto earlier : before.getSteps())
        if (view(earlier.getKind()) == which.kind) added.setAttempts(earlier.getAttempts());
    });
  }));
  return steps_.size() - 1;
}

void job_context::change_step(size_t index, const std::function<void(schema::Step::Builder)>& change) {
  steps_[index] = changed(steps_[index], change);
  send(fibers_.self, with.find(role::operations), job_steps{[&](mail::JobSteps::Builder now) {
         now.setId(id());
         auto list = now.initSteps(count(steps_));
         for (unsigned i = 0; i < list.size(); ++i) steps_[i].read([&](auto one) { list.setWithCaveats(i, one); });
       }});
}

void job_context::plan(const std::vector<job_step>& steps) {
  if (running_step_) return;
  for (auto& one : steps) index_of(one);
}

void job_context::skip(const job_step& which) {
  change_step(index_of(which), [](auto shown) { shown.setState(schema::Step::State::DONE); });
}

outcome<void> job_context::reach_fault_point(const std::string& step, const char* moment) const {
  if (!has_fault_points()) return {};
  auto point = operation_.read([](auto op) { return text(op.getKind()); }) + '/' + step + '/' + moment;
  if (!fails_at_point(point)) return {};
  return fail(fault::backend_failed, "Injected fault at " + point);
}

outcome<void> job_context::step(const job_step& which, const check& work) {
  if (running_step_ || id_of(operation_).empty()) return work();
  running_step_ = index_of(which);
  change_step(*running_step_, [](schema::Step::Builder shown) {
    shown.setState(schema::Step::State::RUNNING);
    shown.setAttempts(static_cast<uint16_t>(shown.getAttempts() + 1));
    shown.setStartedAt(now_ns());
  });
  auto done = reach_fault_point(which.kind, "begun");
  if (done) done = without_exceptions(work);
  if (done) done = reach_fault_point(which.kind, "acted");
  change_step(*std::exchange(running_step_, std::nullopt), [&](schema::Step::Builder shown) {
    shown.setState(done ? schema::Step::State::DONE : schema::Step::State::FAILED);
    shown.setProblem(done ? "" : done.error().message);
    shown.setEndedAt(now_ns());
  });
  return done;
}

outcome<void> job_context::for_each(const char* unit, const std::vector<job_task>& tasks, size_t width) {
  std::list<job_task> waiting{tasks.begin(), tasks.end()};
  size_t running = 0, ended = 0;
  bool has_lone_task = false;
  outcome<void> result;
  auto begin = [&](const job_task& task) {
    ++running;
    // The task refers to this stack, and so keeps it.
    fibers_.start([&, task, parent = fiber::current()->shared_from_this()] {
      auto done = without_exceptions([&] { return task.run(), outcome<void>{}; });
      if (!done) result = done;
      --running, ++ended;
      if (task.alone) has_lone_task = false;
      parent->waker()();
    });
  };
  for (;;) {
    for (auto next = waiting.begin(); next != waiting.end() && running < width && !is_cancelled();) {
      bool must_wait = next->alone && std::exchange(has_lone_task, true);
      if (!must_wait) begin(*next);
      next = must_wait ? std::next(next) : waiting.erase(next);
    }
    if (running_step_)
      change_step(*running_step_, [&](schema::Step::Builder shown) {
        shown.setUnit(unit);
        shown.setDone(ended);
        shown.setTotal(tasks.size());
      });
    if (running == 0) return waiting.empty() ? result : job_cancelled();
    fiber::current()->wait_until([&, seen = ended] { return ended != seen; });
  }
}

void job_context::show(const std::string& key, const std::string& text) const {
  post(with.find(role::operations), operation_progress{id(), key, text});
}

} // namespace troupe
