#include "actors/records/id_ranges.hpp"

#include "persist/keys.hpp"

namespace troupe {
namespace {

const std::string id_range_prefix = "r";

} // namespace

index_entry id_range_entry(schema::InstanceSpec::Reader spec) {
  return {id_range_prefix + encode_number(uint64_t{spec.getIdmapBase()} << 32 | spec.getIdmapSize())};
}

id_range_list id_ranges_in_use(const snapshot& records, std::string_view except) {
  auto excepted = load<schema::InstanceSpec>(records, table::instances, except);
  auto own = excepted ? excepted->read(id_range_entry).key.substr(id_range_prefix.size()) : "";
  id_range_list out;
  scan_index(records, id_range_prefix, [&](std::string_view range, uint64_t instances) {
    auto both = decode_number(range);
    if (range != own || instances > 1) out.emplace_back(static_cast<uint32_t>(both >> 32), static_cast<uint32_t>(both));
    return true;
  });
  return out;
}

} // namespace troupe
