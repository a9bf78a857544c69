#include "actors/events/sinks.hpp"
#include "actors/events/subscription.hpp"
#include "messages/json.hpp"

#include <algorithm>

namespace troupe {

sink_state state_of_sink(const services& with, const snapshot& records, std::string_view name) {
  sink_state out;
  records.scan(table::dead_letters, dead_letters_of(name), [&](auto, auto) { return ++out.dead_letters > 0; });
  out.status = load<schema::SinkStatus>(records, table::sink_statuses, name).value_or(message<schema::SinkStatus>{});
  auto at = out.status.read([](schema::SinkStatus::Reader s) {
    return event_cursor{s.getEpoch(), text(s.getMember()), s.getSeq()};
  });
  out.cursor = to_string(at);
  auto last = with.db.last_seq();
  bool ours = at.epoch == with.db.epoch() && at.member == with.db.member();
  out.lag = ours ? last - std::min(last, at.seq) : last;
  return out;
}

std::string to_json(const sink_state& state) {
  std::string out = "{";
  state.status.read([&](auto status) { write_json_fields(out, status); });
  write_json_name(out, "cursor");
  write_json_string(out, state.cursor);
  return out + ",\"lag\":" + std::to_string(state.lag) + ",\"dead_letters\":" + std::to_string(state.dead_letters) +
         '}';
}

} // namespace troupe
