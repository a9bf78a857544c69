#include "actors/records/project_shares.hpp"

#include "actors/records/record_counts.hpp"
#include "messages/rights.hpp"
#include "messages/try.hpp"
#include "runtime/base/size.hpp"
#include <utility>

namespace troupe {
namespace {

// A request about all projects, or about an inherited resource, names none of the caller's own.
project_facts paying_project(const snapshot& records, const header& head) {
  if (head.who.level == trust::restricted && !head.who.knows(head.project) && !head.who.projects.empty())
    return find_project(records, head.who.projects.front());
  auto may = [&](const char* entitlement) { return head.who.may(entitlement, the_project(head.project)); };
  if (head.project == "default" ? may("can_create_instances") || may("can_operate_instances")
                                : head.who.knows(head.project))
    return find_project(records, head.project);
  return {'@' + head.who.username, {{"restricted", "true"}}};
}

int64_t current_minute() {
  return std::chrono::floor<std::chrono::minutes>(std::chrono::steady_clock::now().time_since_epoch()).count();
}

void add_usage(record_usage& to, const record_usage& more, int sign = 1) {
  to.count += sign * more.count;
  to.bytes += sign * more.bytes;
}

} // namespace

std::optional<uint64_t> project_share::limit_in(const config_map& project) const {
  auto value = get(project, key, is_true(get(project, "restricted")) ? fallback : "");
  return value.empty() ? std::nullopt : std::optional{parse_size(value).value_or(0)};
}

outcome<void> project_share::check(const project_facts& in, uint64_t wanted) const {
  if (wanted <= limit_in(in.config).value_or(UINT64_MAX)) return {};
  return fail(fault::forbidden, "Reached the limit of project \"" + in.name + "\": " + std::string{key} + " is " +
                                    std::string{get(in.config, key, fallback)});
}

bool is_tenant(const principal& who) {
  return who.level == trust::restricted || (who.level == trust::granted && !who.may("admin", the_server()));
}

bool acts_for_tenant(principal who) {
  if (who.given || !who.projects.empty()) who.level = who.given ? trust::granted : trust::restricted;
  return is_tenant(who);
}

outcome<void> check_not_suspended(const snapshot& records, std::string_view project) {
  if (project.empty() || !is_suspended(project_config(records, project))) return {};
  return fail(fault::forbidden, "Project \"" + std::string{project} + "\" is suspended");
}

outcome<share_claim> share_ledger::claim(const snapshot& records, const header& head, const project_share& of) {
  if (!is_tenant(head.who)) return nullptr;
  auto in = paying_project(records, head);
  std::pair key{in.name, of.key};
  std::lock_guard guard{lock_};
  TRY(of.check(in, claims_[key] + 1));
  ++claims_[key];
  return share_claim{this, [self = shared_from_this(), key](void*) {
                       std::lock_guard ending{self->lock_};
                       if (--self->claims_[key] == 0) self->claims_.erase(key);
                     }};
}

outcome<share_claim> share_ledger::claim_records(const snapshot& records, const std::vector<write>& writes) {
  std::map<std::pair<table, std::string_view>, const write*> last;
  for (const auto& one : writes)
    if (is_counted(one.where)) last[{one.where, one.key}] = &one;
  std::map<std::string, record_usage> growths;
  for (const auto& [place, one] : last) {
    auto& growth = growths[one->key.substr(0, one->key.find('/'))];
    if (auto old = records.get(one->where, one->key)) add_usage(growth, {1, std::ssize(*old)}, -1);
    if (one->value) add_usage(growth, {1, std::ssize(*one->value)});
  }
  auto all = std::make_shared<std::vector<share_claim>>();
  for (const auto& [project, growth] : growths)
    if (growth.count > 0 || growth.bytes > 0)
      all->push_back(TRY(claim_growth(records, find_project(records, project),
                                      {std::max<int64_t>(growth.count, 0), std::max<int64_t>(growth.bytes, 0)})));
  return all;
}

outcome<share_claim> share_ledger::claim_growth(const snapshot& records, const project_facts& in, record_usage growth) {
  if (!shares::records.limit_in(in.config) && !shares::record_bytes.limit_in(in.config)) return nullptr;
  auto wanted = count_records(records, in.name);
  add_usage(wanted, growth);
  std::lock_guard guard{lock_};
  auto& claimed = claimed_records_[in.name];
  add_usage(wanted, claimed);
  if (growth.count > 0) TRY(shares::records.check(in, wanted.count));
  TRY(shares::record_bytes.check(in, wanted.bytes));
  add_usage(claimed, growth);
  return share_claim{this, [self = shared_from_this(), &claimed, growth](void*) {
                       std::lock_guard ending{self->lock_};
                       add_usage(claimed, growth, -1);
                     }};
}

void share_ledger::forget_old_events(int64_t minute) {
  event_bytes_.erase(event_bytes_.begin(), event_bytes_.upper_bound(minute - 60));
}

void share_ledger::add_event(const std::string& project, size_t bytes) {
  auto minute = current_minute();
  std::lock_guard guard{lock_};
  forget_old_events(minute);
  event_bytes_[minute][project] += bytes;
}

void share_ledger::forget_events(const std::string& project) {
  std::lock_guard guard{lock_};
  for (auto& [minute, projects] : event_bytes_) projects.erase(project);
}

share_claim share_ledger::await_turn(const std::string& queue, size_t slots, std::function<void()> granted) {
  std::lock_guard guard{lock_};
  auto& waiting = queues_[queue];
  auto own = waiting.insert(waiting.end(), std::move(granted));
  if (waiting.size() <= slots) std::exchange(*own, nullptr)();
  return {this, [self = shared_from_this(), &waiting, own, queue, slots](void*) {
            std::function<void()> unused, next; // destroyed outside the lock
            std::lock_guard ending{self->lock_};
            unused.swap(*own);
            waiting.erase(own);
            if (waiting.size() >= slots) next.swap(*std::next(waiting.begin(), static_cast<ptrdiff_t>(slots) - 1));
            if (next) next();
            if (waiting.empty()) self->queues_.erase(queue);
          }};
}

outcome<void> share_ledger::check_events(const snapshot& records, const header& head) {
  if (!is_tenant(head.who)) return {};
  auto in = paying_project(records, head);
  return shares::event_bytes.check(in, used(in.name, shares::event_bytes)).map_error([](error why) {
    why.message += " an hour; try again later";
    return why;
  });
}

uint64_t share_ledger::used(const std::string& project, const project_share& of) {
  std::lock_guard guard{lock_};
  if (of.key != shares::event_bytes.key) return claims_.contains({project, of.key}) ? claims_.at({project, of.key}) : 0;
  forget_old_events(current_minute());
  uint64_t out = 0;
  for (const auto& [minute, projects] : event_bytes_) out += projects.contains(project) ? projects.at(project) : 0;
  return out;
}

std::shared_ptr<share_ledger> make_share_ledger() { return std::make_shared<share_ledger>(); }

} // namespace troupe
