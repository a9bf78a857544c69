#include "gateway/rest/cluster/position_parameter.hpp"

#include "actors/records/members.hpp"
#include "actors/records/names.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

namespace troupe {

std::string position_parameter(const event_counts& position) {
  std::string out;
  for (auto [origin, number] : position)
    out += (out.empty() ? "" : ",") + std::to_string(origin) + ':' + std::to_string(number);
  return out;
}

outcome<event_counts> read_position_parameter(const snapshot& records, std::string_view text) {
  TRY(check_clustered(records));
  if (text == "now") return counted_events(records);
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

} // namespace troupe
