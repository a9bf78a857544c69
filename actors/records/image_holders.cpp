#include "actors/records/image_holders.hpp"

#include "actors/records/location.hpp"

namespace troupe {

std::vector<member_facts> holders_of_image(const snapshot& records, std::string_view fingerprint) {
  auto all = all_members(records);
  std::erase_if(all, [&](auto& one) {
    return !records.get(table::reports, report_key(one.location(), table::own_images, fingerprint));
  });
  return all;
}

size_t own_rank_for_image(const snapshot& records, std::string_view fingerprint) {
  auto lot = [&](member_id id) { return etag_of(std::string{fingerprint} + std::to_string(id)); };
  auto own = lot(own_member(records));
  size_t before = 0;
  for (auto& one : all_members(records))
    if (one.online && !one.is_witness && one.state != member_state::LEAVING && lot(one.id) < own) ++before;
  return before;
}

} // namespace troupe
