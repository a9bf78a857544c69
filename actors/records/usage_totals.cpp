#include "actors/records/usage_totals.hpp"

#include "actors/records/members.hpp"
#include "actors/records/records.hpp"
#include "actors/records/versioned_ids.hpp"
#include "messages/time.hpp"

#include <capnp/dynamic.h>

namespace troupe {
namespace {

using totals_record = message<schema::ProjectTotals>;
constexpr size_t month_size = 7;

capnp::StructSchema::Field amount_field(unsigned index) {
  return capnp::Schema::from<schema::ProjectTotals>().getFields()[index + 1];
}

void add_stored(usage_amounts& to, std::string_view bytes) {
  totals_record::from_bytes(bytes).read([&](capnp::DynamicStruct::Reader stored) {
    for (unsigned i = 0; i < to.size(); ++i) to[i] += stored.get(amount_field(i)).as<uint64_t>();
  });
}

totals_record totals_of(const std::string& month, const usage_amounts& amounts) {
  return totals_record::make([&](schema::ProjectTotals::Builder out) {
    out.setMonth(month);
    for (unsigned i = 0; i < amounts.size(); ++i) capnp::toDynamic(out).set(amount_field(i), amounts[i]);
  });
}

std::string totals_prefix_of(const std::string& id) { return usage_totals_key + id + '/'; }

} // namespace

std::string usage_totals_prefix(const snapshot& records, const std::string& project) {
  return totals_prefix_of(id_of_record(records, {table::projects, project}).id);
}

batch add_usage_totals(const snapshot& records, const std::map<std::string, usage_amounts>& amounts) {
  batch out;
  auto month = to_rfc3339(now_ns()).substr(0, month_size), suffix = month + '/' + std::to_string(own_member(records));
  for (auto [id, sums] : amounts) {
    if (!record_with_id(records, id)) continue;
    auto stored = unchanged(records, table::counters, totals_prefix_of(id) + suffix);
    if (stored.value) add_stored(sums, *stored.value);
    out.writes.push_back(put(table::counters, stored.key, totals_of(month, sums)));
    out.conditions.push_back(std::move(stored));
  }
  return out;
}

std::vector<totals_record> usage_totals_of(const snapshot& records, const std::string& project) {
  std::map<std::string, usage_amounts> months;
  auto prefix = usage_totals_prefix(records, project);
  records.scan(table::counters, prefix, [&](std::string_view key, std::string_view bytes) {
    add_stored(months[std::string{key.substr(prefix.size(), month_size)}], bytes);
    return true;
  });
  std::vector<totals_record> out;
  out.reserve(months.size());
  for (const auto& [month, sums] : months) out.push_back(totals_of(month, sums));
  return out;
}

} // namespace troupe
