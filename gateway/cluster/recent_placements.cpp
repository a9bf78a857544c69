#include "gateway/cluster/recent_placements.hpp"

namespace troupe {

outcome<placement_result> recent_placements::place(const snapshot& records, const principal& who,
                                                   const placement_wish& wish, const std::string& name, bool keeps) {
  constexpr std::chrono::seconds counted_for{10};
  constexpr size_t recent_max = 1000;
  auto now = std::chrono::steady_clock::now();
  auto key = in_project(wish.project, name);
  std::lock_guard guard{lock_};
  recent_.remove_if([&](auto& one) {
    return one.until < now || (keeps && !name.empty() && one.key == key) || records.get(table::instances, one.key);
  });
  placer places{records};
  for (auto& one : recent_) places.expect(one.instance, one.on);
  auto out = places.place(who, wish);
  // A recent one may have failed, or may be deleted already. The leader refuses what really is too much.
  if (out && !recent_.empty() && !out->chosen()) out = placer{records}.place(who, wish);
  if (auto chosen = out.and_then(&placement_result::chosen); chosen && keeps && recent_.size() < recent_max)
    recent_.push_back({key, wish.model, chosen->id, now + counted_for});
  return out;
}

} // namespace troupe
