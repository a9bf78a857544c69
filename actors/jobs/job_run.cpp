#include "actors/jobs/job_run.hpp"

#include "actors/config/server_keys.hpp"
#include "actors/messaging/ask.hpp"
#include "actors/operations/helper_steps.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/records/members.hpp"
#include "actors/resources/hooks.hpp"
#include "messages/json_text.hpp"
#include "runtime/base/text.hpp"

#include <nlohmann/json.hpp>

namespace troupe {

std::string job_run::setting(std::string_view key) const {
  return std::string{value_or_default(hooks_of(*job.kind).keys, job.config, key)};
}

std::chrono::seconds job_run::duration(std::string_view key) const {
  return std::chrono::seconds{later_by(0, setting(key)).value_or(0)};
}

std::string job_run::patterns() const {
  return joined(post.read([](auto p) { return to_vector(p.getInstances()); }), ",");
}

outcome<void> job_run::change_state(const std::function<void(schema::JobState::Builder)>& change) const {
  if (is_dry) return {};
  return context.commit_planned([&](const snapshot& records) -> outcome<batch> {
    if (TRY(find_job(records, job.kind->type, job.name)).created_at != job.created_at)
      return fail(fault::not_found, "The job has been deleted");
    auto key = job_state_key(job, own_member(records));
    auto state = changed(stored_job_state(records, job, own_member(records)), change);
    return batch{{job_unchanged(records, job), unchanged(records, table::counters, key)},
                 {put(table::counters, key, state)}};
  });
}

void job_run::note(const std::string& what, const outcome<void>& done) {
  if (!done) report({what}, done);
}

void job_run::publish_items() {
  for (const auto& line : warnings->take()) report({"The repository", "warning", "", line});
  context.metadata["items"] = '[' + joined(items_, ",") + ']';
}

void job_run::report(const job_item& item, const outcome<void>& done) {
  nlohmann::json shown{{"title", item.title},
                       {"action", item.action},
                       {"id", item.id},
                       {"detail", item.detail},
                       {"error", done ? "" : done.error().message}};
  items_.push_back(dump_json(shown, {.on_bad_utf8 = bad_utf8::replace}));
  if (item.action == "warning") log().warn("Job {}: {}: {}", job.name, item.title, item.detail);
  for (const auto& line : warnings->take()) report({item.title, "warning", item.id, line});
  if (done) return;
  failures_.push_back(item.title + ": " + done.error().message);
  codes_.insert(done.error().code);
}

outcome<void> job_run::result() const {
  constexpr size_t named_max = 10;
  if (context.is_cancelled()) return job_cancelled();
  if (failures_.empty()) return {};
  auto named = failures_;
  named.resize(std::min(named.size(), named_max));
  if (failures_.size() > named_max) named.push_back("and " + std::to_string(failures_.size() - named_max) + " more");
  return fail(codes_.size() == 1 ? *codes_.begin() : fault::backend_failed, joined(named, "; "));
}

void job_run::for_each(const job_step& step, const char* unit, const std::vector<job_task>& items) {
  size_t failed = 0;
  auto done = context.step(step, [&, before = failures_.size()]() -> outcome<void> {
    TRY(context.for_each(unit, items));
    failed = failures_.size() - before;
    return failed == 0 ? outcome<void>{} : fail(fault::backend_failed, std::to_string(failed) + " failed");
  });
  if (failed == 0) note(step.title, done);
}

} // namespace troupe
