#include "actors/operations/admission.hpp"
#include "messages/try.hpp"

#include <algorithm>

namespace troupe {

constexpr unsigned judgements_max = 128; // of so many at once in one limited project, each gets its turn

outcome<batch> admission::judge(const snapshot& now, batch commit) {
  if (!admit_) return commit;
  ++judgements_;
  auto marks = admit_(now);
  if (!marks) return tl::unexpected{marks.error()};
  commit.conditions.insert(commit.conditions.end(), marks->conditions.begin(), marks->conditions.end());
  commit.writes.insert(commit.writes.end(), marks->writes.begin(), marks->writes.end());
  return commit;
}

// No new judgement helps if the plan's own conditions are false, and in a cluster each costs an entry on every member.
bool admission::is_outdated(const snapshot& now, const batch& commit, const error& refusal) const {
  return refusal.code == fault::precondition && admit_ && judgements_ < judgements_max &&
         std::ranges::all_of(commit.conditions, [&](auto& one) { return now.get(one.where, one.key) == one.value; });
}

void also_admit(saga& plan, std::function<outcome<batch>(const snapshot& now)> check) {
  plan.admit = [first = std::move(plan.admit), second = std::move(check)](const snapshot& now) -> outcome<batch> {
    auto all = TRY(first ? first(now) : batch{});
    auto more = TRY(second(now));
    all.conditions.insert(all.conditions.end(), more.conditions.begin(), more.conditions.end());
    all.writes.insert(all.writes.end(), more.writes.begin(), more.writes.end());
    return all;
  };
}

} // namespace troupe
