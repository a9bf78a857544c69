#include "persist/index_upkeep.hpp"

#include "persist/keys.hpp"

#include <algorithm>
#include <map>

namespace troupe {
namespace {

using index_sums = std::map<std::string, uint64_t, std::less<>>;

write store_sum(std::string key, uint64_t sum) {
  return {table::index, std::move(key), sum == 0 ? std::nullopt : std::optional{encode_number(sum)}};
}

index_sums derive_all(const index_definition& index, const snapshot& records) {
  index_sums out{{std::string{index_present_key}, 1}};
  for (table where : index.tables)
    records.scan(where, {}, [&](std::string_view key, std::string_view value) {
      for (auto& entry : index.entries(where, key, value)) out[std::move(entry.key)] += entry.amount;
      return true;
    });
  return out;
}

} // namespace

std::vector<write> index_writes(const index_definition& index, const write& change, const record_reader& before) {
  if (!std::ranges::contains(index.tables, change.where)) return {};
  auto old = before(change.where, change.key);
  if (old == change.value) return {};
  index_sums differences;
  if (old)
    for (auto& entry : index.entries(change.where, change.key, *old)) differences[std::move(entry.key)] -= entry.amount;
  if (change.value)
    for (auto& entry : index.entries(change.where, change.key, *change.value))
      differences[std::move(entry.key)] += entry.amount;
  std::vector<write> out;
  for (const auto& [key, difference] : differences)
    if (difference != 0)
      out.push_back(store_sum(key, decode_number(before(table::index, key).value_or("")) + difference));
  return out;
}

std::vector<write> index_corrections(const index_definition& index, const snapshot& records) {
  auto wanted = derive_all(index, records);
  std::vector<write> out;
  records.scan(table::index, {}, [&](std::string_view key, std::string_view stored) {
    auto at = wanted.find(key);
    uint64_t sum = at == wanted.end() ? 0 : wanted.extract(at).mapped();
    if (sum != decode_number(stored)) out.push_back(store_sum(std::string{key}, sum));
    return true;
  });
  for (const auto& [key, sum] : wanted)
    if (sum != 0) out.push_back(store_sum(key, sum));
  return out;
}

} // namespace troupe
