#include "gateway/migration/source_views.hpp"

#include "actors/operations/helper_steps.hpp"
#include "actors/records/versioned_ids.hpp"
#include "runtime/keyed_work.hpp"

#include <atomic>

namespace troupe {
namespace {

constexpr std::chrono::minutes view_idle_max{5}; // the client is taken for dead after that

tl::unexpected<error> view_has_ended() {
  return fail(fault::not_found, "The temporary copies for this migration no longer exist; try again");
}

} // namespace

std::string source_view::key_of(const snapshot& records, const record_key& of) {
  return of.second + ' ' + id_of_record(records, of).id;
}

void source_view::serve(const std::string& operation) {
  std::unique_lock held{lock_};
  operation_ = operation;
  held.unlock();
  on_ready();
  held.lock();
  while (!is_closed_) {
    changed_.wait(held, [this] { return users_ == 0; });
    if (!changed_.wait_for(held, view_idle_max, [this, seen = uses_] { return is_closed_ || uses_ != seen; }))
      is_closed_ = true;
  }
  changed_.wait(held, [this] { return users_ == 0; });
}

bool source_view::is_served_by(const std::string& operation) {
  std::lock_guard guard{lock_};
  return operation_ == operation;
}

void source_view::close() {
  std::lock_guard guard{lock_};
  is_closed_ = true;
  changed_.notify_all();
}

outcome<std::shared_ptr<const volume_id>> source_view::use(const std::string& key) {
  std::lock_guard guard{lock_};
  if (is_closed_ || operation_.empty()) return view_has_ended();
  auto copy = copies_.find(key);
  if (copy == copies_.end()) return fail(fault::busy, "The instance or its volumes have changed meanwhile; try again");
  ++users_;
  ++uses_;
  changed_.notify_all();
  auto release = [this](const volume_id*) {
    std::lock_guard leaving{lock_};
    --users_;
    changed_.notify_all();
  };
  return std::shared_ptr<const volume_id>{&copy->second, release};
}

void source_views::open(services& with, const std::string& name, std::shared_ptr<source_view> taken, saga plan,
                        std::function<void(const outcome<void>&)> ready) {
  auto report = [ready = std::move(ready),
                 has_reported = std::make_shared<std::atomic<bool>>()](const outcome<void>& done) {
    if (!has_reported->exchange(true)) ready(done);
  };
  taken->on_ready = [report] { report({}); };
  std::unique_lock held{all_->lock};
  bool is_added = !all_->is_closed && all_->views.emplace(name, taken).second;
  held.unlock();
  if (!is_added) return report(fail(fault::busy, "The server is stopping, or has a view of that name"));
  auto end = [all = all_, name, taken, report](const outcome<void>& done) {
    report(done);
    taken->close();
    std::lock_guard guard{all->lock};
    all->views.erase(name);
    taken->ended.complete();
  };
  auto threads = plan.head->project + "/view"; // not those of the saga's steps, for which it waits
  auto run = [&with, plan = std::move(plan), end] {
    auto fits = check_view_space(with, plan);
    end(fits ? run_operation_and_wait(with, role::operations, begin_saga{plan}) : fits);
  };
  if (!with.long_work->submit(keyed_work{threads, std::move(run)}))
    end(fail(fault::busy, "The server is overloaded; try again"));
}

outcome<std::shared_ptr<source_view>> source_views::find(const std::string& name) const {
  std::lock_guard guard{all_->lock};
  auto found = all_->views.find(name);
  if (found == all_->views.end()) return view_has_ended();
  return found->second;
}

void source_views::close_of(const std::string& operation) const {
  std::lock_guard guard{all_->lock};
  for (const auto& [name, one] : all_->views)
    if (one->is_served_by(operation)) one->close();
}

void source_views::close_all() const {
  std::lock_guard guard{all_->lock};
  all_->is_closed = true;
  for (const auto& [name, one] : all_->views) one->close();
}

} // namespace troupe
