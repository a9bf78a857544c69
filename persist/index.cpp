#include "persist/index.hpp"

#include "persist/index_upkeep.hpp"
#include "persist/keys.hpp"

#include <stdexcept>

namespace troupe {
namespace {

// Without this check, a missing index would report that nothing is in use.
void require_index(const snapshot& records) {
  if (!records.get(table::index, index_present_key)) throw std::logic_error{"The database has no index"};
}

} // namespace

uint64_t index_sum(const snapshot& records, std::string_view key) {
  require_index(records);
  return decode_number(records.get(table::index, key).value_or(""));
}

void scan_index(const snapshot& records, std::string_view prefix,
                const std::function<bool(std::string_view, uint64_t)>& visit) {
  require_index(records);
  records.scan(table::index, prefix, [&](std::string_view key, std::string_view sum) {
    return visit(key.substr(prefix.size()), decode_number(sum));
  });
}

} // namespace troupe
