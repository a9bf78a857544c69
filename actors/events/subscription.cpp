#include "actors/events/subscription.hpp"

#include "actors/events/event_position.hpp"
#include "runtime/base/text.hpp"

#include <caf/actor_cast.hpp>
#include <caf/event_based_actor.hpp>

namespace troupe {
namespace {

template <class Message>
void send_to(const caf::actor_addr& events, Message what) {
  if (auto to = caf::actor_cast<caf::actor>(events)) post(to, std::move(what));
}

} // namespace

std::string to_string(const event_cursor& cursor) {
  return std::to_string(cursor.epoch) + ':' + cursor.member + (cursor.position.empty() ? "" : "@") + cursor.position +
         ':' + std::to_string(cursor.seq);
}

outcome<event_cursor> parse_event_cursor(std::string_view text) {
  event_cursor out;
  auto first = text.find(':'), last = text.rfind(':');
  if (first == text.npos || first == last || !parse_into(text.substr(0, first), out.epoch) ||
      !parse_into(text.substr(last + 1), out.seq))
    return fail(fault::invalid,
                "\"" + std::string{text.substr(0, 100)} + "\" is not a cursor of the form EPOCH:MEMBER:SEQ");
  out.member = text.substr(first + 1, last - first - 1);
  if (auto at = out.member.rfind('@'); at != text.npos && parse_cluster_position(out.member.substr(at + 1))) {
    out.position = out.member.substr(at + 1);
    out.member.resize(at);
  }
  return out;
}

void subscription::grant(uint32_t credits) { send_to(events_, grant_credits{id_, credits}); }
void subscription::acknowledge(uint64_t seq) { send_to(events_, acknowledge_events{id_, seq}); }
void subscription::complete(std::vector<uint64_t> seqs) { send_to(events_, complete_events{id_, std::move(seqs)}); }
void subscription::retry(uint64_t seq, uint32_t delay_ms) { send_to(events_, retry_event{id_, seq, delay_ms}); }
void subscription::close() { send_to(events_, close_subscription{id_}); }

} // namespace troupe
