#include "actors/events/durable_subscriptions.hpp"

#include "actors/records/records.hpp"

namespace troupe {

durable_record to_record(const durable_facts& facts) {
  return durable_record::make([&](schema::DurableSubscription::Builder into) {
    into.setName(facts.name);
    fill(into.initSubjects(static_cast<unsigned>(facts.filter.subjects.size())), facts.filter.subjects);
    fill(into.initTypes(static_cast<unsigned>(facts.filter.types.size())), facts.filter.types);
    into.setLeastLevel(facts.filter.least_level);
    into.setOperation(facts.filter.operation);
    into.setPrincipal(facts.filter.principal);
    into.setEpoch(facts.acknowledged.epoch);
    into.setMember(facts.acknowledged.member);
    into.setSeq(facts.acknowledged.seq);
    into.setCreatedAt(facts.created_at);
    into.setAcknowledgedAt(facts.acknowledged_at);
    into.setOwner(facts.owner);
    into.setPosition(facts.acknowledged.position);
    into.setShared(facts.is_shared);
    into.setProjectId(facts.project_id);
  });
}

durable_facts to_facts(const durable_record& record) {
  return record.read([](schema::DurableSubscription::Reader from) {
    durable_facts out;
    out.name = text(from.getName());
    out.filter = {to_vector(from.getSubjects()), to_vector(from.getTypes()), from.getLeastLevel(),
                  text(from.getOperation()), text(from.getPrincipal())};
    out.acknowledged = {from.getEpoch(), text(from.getMember()), from.getSeq(), text(from.getPosition())};
    out.created_at = from.getCreatedAt();
    out.acknowledged_at = from.getAcknowledgedAt();
    out.owner = text(from.getOwner());
    out.is_shared = from.getShared();
    out.project_id = text(from.getProjectId());
    return out;
  });
}

durable_subscriptions::durable_subscriptions(const snapshot& from) {
  from.scan(table::subscriptions, "", [&](std::string_view name, std::string_view bytes) {
    all_.emplace(name, to_facts(durable_record::from_bytes(bytes)));
    return true;
  });
}

const durable_facts* durable_subscriptions::find(const std::string& name) const {
  auto at = all_.find(name);
  return at == all_.end() ? nullptr : &at->second;
}

durable_list durable_subscriptions::list() const {
  durable_list out;
  for (auto& [name, facts] : all_) out.push_back(facts);
  return out;
}

write durable_subscriptions::add(durable_facts made) {
  auto out = put(table::subscriptions, made.name, to_record(made));
  all_.insert_or_assign(out.key, std::move(made));
  return out;
}

write durable_subscriptions::erase(const std::string& name) {
  all_.erase(name);
  unsaved_.erase(name);
  return troupe::erase(table::subscriptions, name);
}

void durable_subscriptions::acknowledge(const std::string& name, const event_cursor& at, int64_t now) {
  auto found = all_.find(name);
  if (found == all_.end()) return;
  auto& [epoch, member, seq, position] = found->second.acknowledged;
  if (epoch == at.epoch && member == at.member && at.seq <= seq) return;
  found->second.acknowledged = event_cursor{at.epoch, at.member, at.seq, position};
  found->second.acknowledged_at = now;
  unsaved_.insert(name);
}

void durable_subscriptions::set_position(const std::string& name, std::string position) {
  all_.at(name).acknowledged.position = std::move(position);
}

void durable_subscriptions::set_shared(const std::string& name, bool is_shared) {
  auto found = all_.find(name);
  if (found != all_.end() && std::exchange(found->second.is_shared, is_shared) != is_shared) unsaved_.insert(name);
}

batch durable_subscriptions::take_unsaved() {
  batch out;
  for (auto& name : std::exchange(unsaved_, {}))
    out.writes.push_back(put(table::subscriptions, name, to_record(all_.at(name))));
  return out;
}

} // namespace troupe
