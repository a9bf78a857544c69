#pragma once

#include "actors/events/subscription.hpp"
#include "messages/subscription.capnp.h"
#include "persist/store.hpp"

#include <map>
#include <set>

namespace troupe {

using durable_record = message<schema::DurableSubscription>;
durable_record to_record(const durable_facts& facts);
durable_facts to_facts(const durable_record& record);

/// The durable subscriptions that this member serves, in memory, and the writes that keep them on disk. One thread: the
/// events actor's, the only writer of their table.
class durable_subscriptions {
public:
  explicit durable_subscriptions(const snapshot& from);

  const durable_facts* find(const std::string& name) const;
  durable_list list() const;
  size_t size() const { return all_.size(); }

  /// The write has to be committed, or the entry erased again.
  write add(durable_facts made);
  write erase(const std::string& name);
  /// Everything up to and with `at` is done. What was acknowledged before stays so. The position stays as it is.
  void acknowledge(const std::string& name, const event_cursor& at, int64_t now);
  /// It is saved with the next acknowledgement.
  void set_position(const std::string& name, std::string position);
  void set_shared(const std::string& name, bool is_shared);

  bool unsaved() const { return !unsaved_.empty(); }
  batch take_unsaved();

private:
  std::map<std::string, durable_facts> all_;
  std::set<std::string> unsaved_;
};

} // namespace troupe
