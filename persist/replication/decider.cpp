#include "persist/replication/decider.hpp"

#include "persist/group.hpp"
#include "persist/log_record.hpp"
#include "persist/tables.hpp"

#include <algorithm>
#include <kj/exception.h>

namespace troupe::replication {

uint64_t decider::forgotten_run(uint64_t member, schema::Proposal::Reader proposal) const {
  proposer last = decode_proposer(value_at(db_.read(), table::proposers, proposer_key(member)));
  uint64_t used = run_of(last.number), run = run_of(proposal.getNumber());
  bool is_other_boot = last.boot != 0 && proposal.getBoot() != 0 && last.boot != proposal.getBoot();
  return run < used || (run == used && is_other_boot) ? used : 0;
}

std::optional<decision> decider::decide(uint64_t member, schema::Proposal::Reader proposal, uint64_t index) {
  auto records = db_.read();
  std::string key = proposer_key(member);
  proposer now = decode_proposer(value_at(records, table::proposers, key));
  if (!follows(proposal.getNumber(), now.number)) return std::nullopt;

  outcome<batch> judged = fail(fault::invalid, "The change is damaged, or comes from a newer release");
  try {
    judged = judge(records, proposal);
    if (judged)
      if (auto good = check_batch(*judged); !good) judged = tl::unexpected{good.error()};
  } catch (const kj::Exception&) { // nobody else's changes have to wait for it
  }
  decision out{member, proposal.getNumber(), {}, to_string(proposal.getOwn()), {}, std::nullopt, proposal.getBoot()};
  now.number = out.number;
  now.boot = out.boot;
  now.settled = std::max(now.settled, proposal.getSettled());
  std::erase_if(now.refused, [&](uint64_t one) { return one <= now.settled; });
  if (judged) {
    out.writes = std::move(judged->writes);
    out.events = std::move(judged->events);
  } else {
    out.refused = std::move(judged.error());
    now.refused.push_back(out.number);
  }
  out.writes.push_back({table::proposers, key, encode_proposer(now)});
  for (auto& one : out.writes) expect(one, index);
  return out;
}

outcome<batch> decider::judge(const snapshot& records, schema::Proposal::Reader proposal) {
  for (auto one : proposal.getConditions()) {
    write wanted = decode_write(one);
    if (value_at(records, wanted.where, wanted.key) != wanted.value)
      return fail(fault::precondition, "The resource was changed by another request");
  }
  batch what;
  for (auto one : proposal.getWrites()) what.writes.push_back(decode_write(one));
  for (auto one : proposal.getRenames())
    if (auto where = table_named(one.getTable().cStr()))
      what.renames.push_back({*where, to_string(one.getFrom()), to_string(one.getTo())});
  if (!rules_.concern || !rules_.concern(what)) return what;
  if (!view_) {
    view_.emplace(db_.read());
    unseen_.clear();
    for (auto& [place, next] : ahead_) unseen_.push_back({place.first, place.second, next.value});
  }
  view_->add(std::exchange(unseen_, {}));
  return rules_.complete(*view_, what);
}

void decider::applied(uint64_t index) {
  view_.reset();
  for (; !order_.empty() && order_.front().first <= index; order_.pop_front()) {
    auto found = ahead_.find(order_.front().second);
    if (found != ahead_.end() && found->second.index == order_.front().first) ahead_.erase(found);
  }
}

std::optional<std::string> decider::value_at(const snapshot& records, table where, const std::string& key) const {
  if (auto found = ahead_.find({where, key}); found != ahead_.end()) return found->second.value;
  auto stored = records.get(where, key);
  return stored ? std::optional<std::string>{*stored} : std::nullopt;
}

void decider::expect(const write& what, uint64_t index) {
  ahead_.insert_or_assign({what.where, what.key}, coming{what.value, index});
  order_.emplace_back(index, place{what.where, what.key});
  if (view_) unseen_.push_back(what);
}

} // namespace troupe::replication
