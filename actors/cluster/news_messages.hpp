#pragma once

#include "actors/records/members.hpp"
#include "persist/origins.hpp"

namespace troupe {

using news_message = message<schema::NewsMessage>;

event_counts read_counts(capnp::List<schema::EventCount>::Reader from);
void fill(capnp::List<schema::EventCount>::Builder into, const event_counts& counts);

/// What this log lacks. `after`: how far the asked member has come in its own log with its last answer. `used`: the
/// highest number of its own events that another member is known to have.
news_message wish_for_news(const snapshot& records, uint64_t after, uint64_t used);

/// A portion of the events after `after`, up to `end`, that a member lacks who `has` those. Moves `after` on; nullopt:
/// the portion has none for it.
std::optional<news_message> read_news(const snapshot& records, const event_counts& has, uint64_t& after, uint64_t end);

/// Whether events would be missed of a member other than the sender.
bool skips_relayed_events(const snapshot& records, member_id sender, schema::NewsMessage::News::Reader news);

/// Appends the events, and keeps the operations. Where events are missing that no log has any more, an event says so.
batch take_news(const snapshot& records, member_id sender, schema::NewsMessage::News::Reader news);

} // namespace troupe
