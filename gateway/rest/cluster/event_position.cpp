#include "gateway/rest/cluster/event_position.hpp"

#include "actors/records/members.hpp"
#include "actors/records/names.hpp"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

outcome<event_counts> parse_position(std::string_view text) {
  event_counts out;
  for (auto& word : words_of(text)) {
    auto colon = word.find(':');
    uint32_t origin = 0;
    if (colon == word.npos || !parse_into(word.substr(0, colon), origin) || out.contains(origin) ||
        !parse_into(word.substr(colon + 1), out[origin]))
      return fail(fault::invalid,
                  "A position must be \"now\", or a comma-separated list with one MEMBER:NUMBER for each member");
  }
  return out;
}

} // namespace

std::string position_text(const event_counts& position) {
  std::string out;
  for (auto [origin, number] : position)
    out += (out.empty() ? "" : ",") + std::to_string(origin) + ':' + std::to_string(number);
  return out;
}

outcome<positioned_start> start_at_position(const store& db, std::string_view text) {
  auto records = db.read();
  auto had = check_clustered(records).and_then(
      [&]() -> outcome<event_counts> { return text == "now" ? counted_events(records) : parse_position(text); });
  if (!had) return tl::unexpected{had.error()};
  auto place = position_after(records, *had);
  return positioned_start{std::move(*had),
                          place.is_whole ? event_cursor{db.epoch(), db.member(), place.seq} : event_cursor{}};
}

} // namespace troupe
