#include "persist/origins.hpp"

#include "persist/keys.hpp"

namespace troupe {
namespace {

constexpr std::string_view origin_prefix = "cluster/origin/";

std::pair<uint32_t, uint64_t> origin_and_number(std::string_view event) {
  return message<schema::Event>::from_bytes(event).read([](auto e) { return std::pair{e.getOrigin(), e.getNumber()}; });
}

} // namespace

std::string origin_key(uint32_t origin) { return std::string{origin_prefix} + encode_number(origin); }

event_counts counted_events(const snapshot& records) {
  event_counts out;
  records.scan(table::meta, origin_prefix, [&](std::string_view key, std::string_view count) {
    out.emplace(decode_number(key.substr(origin_prefix.size())), decode_number(count));
    return true;
  });
  return out;
}

uint64_t counted_events(const snapshot& records, uint32_t origin) {
  auto count = records.get(table::meta, origin_key(origin));
  return count ? decode_number(*count) : 0;
}

log_place position_after(const snapshot& records, const event_counts& has) {
  event_counts sought; // the first missing number of each origin
  for (auto [origin, count] : counted_events(records))
    if (auto known = has.contains(origin) ? has.at(origin) : 0; known < count) sought.emplace(origin, known + 1);
  auto seq = records.last_seq();
  for (; !sought.empty(); --seq) {
    auto bytes = records.get(table::events, event_key(seq));
    if (!bytes) break; // retention has taken the rest
    auto [origin, number] = origin_and_number(*bytes);
    if (origin == 0) break; // of before this server joined
    if (auto at = sought.find(origin); at != sought.end() && number <= at->second) sought.erase(at);
  }
  return {seq, sought.empty()};
}

log_position position_at(const snapshot& records, uint64_t seq) {
  log_position out{counted_events(records)};
  for (auto at = records.last_seq(); at > seq; --at) {
    auto bytes = records.get(table::events, event_key(at));
    if (!bytes) break;
    auto [origin, number] = origin_and_number(*bytes);
    if (origin == 0) return {std::move(out.counts), at};
    out.counts[origin] = number - 1;
  }
  return out;
}

} // namespace troupe
