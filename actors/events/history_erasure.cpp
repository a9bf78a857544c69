#include "actors/events/history_erasure.hpp"

#include "actors/events/event_log.hpp"
#include "actors/resources/secrets.hpp"
#include "messages/json_text.hpp"
#include "messages/sink.capnp.h"
#include "messages/try.hpp"

namespace troupe {
namespace {

class value_eraser {
public:
  explicit value_eraser(const std::string& value) {
    auto quoted = dump_json(nlohmann::json(value));
    spellings_ = {value, quoted.substr(1, quoted.size() - 2)};
  }

  bool is_in(std::string_view bytes) const {
    return std::ranges::any_of(spellings_, [&](const auto& one) { return bytes.find(one) != std::string_view::npos; });
  }

  /// nullopt: the value is in none of the fields that hold values.
  std::optional<write> rewritten(table where, const std::string& key, std::string_view bytes) {
    has_erased_ = false;
    auto clean = [this](auto record) { erase_in(record); };
    auto out = where == table::events ? put(where, key, changed(message<schema::Event>::from_bytes(bytes), clean))
               : where == table::operations
                   ? put(where, key, changed(operation_record::from_bytes(bytes), clean))
                   : put(where, key, changed(message<schema::DeadLetter>::from_bytes(bytes), clean));
    return has_erased_ ? std::optional{out} : std::nullopt;
  }

private:
  std::string erased(std::string from) {
    const std::string_view mark = redacted_value;
    for (const auto& one : spellings_)
      for (auto at = from.find(one); at != std::string::npos; at = from.find(one, at + mark.size())) {
        from.replace(at, one.size(), mark);
        has_erased_ = true;
      }
    return from;
  }

  void erase_in(nlohmann::json& value) {
    if (value.is_string()) value = erased(value);
    if (value.is_structured())
      for (auto& below : value) erase_in(below);
  }

  std::string erased_in_json(capnp::Text::Reader json) {
    if (!is_in(view(json))) return text(json);
    auto value = parse_json(view(json));
    erase_in(value);
    return dump_json(value);
  }

  void erase_in(capnp::List<schema::KeyValue>::Builder map) {
    for (auto entry : map) entry.setValue(erased(entry.getValue().cStr()));
  }

  void erase_in(schema::Event::Builder event) {
    erase_in(event.getContext());
    if (event.hasMetadata()) event.setMetadata(erased_in_json(event.getMetadata()));
    auto changes = to_changes(event.getChanges());
    for (auto& one : changes) {
      if (!is_in(dump_json(one.before) + '\n' + dump_json(one.after))) continue;
      redact_change(one); // so that no revert writes a half-erased value
      has_erased_ = true;
    }
    if (!changes.empty()) fill(event.initChanges(count(changes)), changes);
  }

  void erase_in(schema::Operation::Builder operation) {
    if (operation.hasMetadata()) operation.setMetadata(erased_in_json(operation.getMetadata()));
    operation.setErr(erased(operation.getErr().cStr()));
    if (operation.hasError()) operation.getError().setMessage(erased(operation.getError().getMessage().cStr()));
    for (auto step : operation.getSteps()) {
      erase_in(step.getArgs());
      step.setProblem(erased(step.getProblem().cStr()));
    }
  }

  void erase_in(schema::DeadLetter::Builder dead) { dead.setEvent(erased_in_json(dead.getEvent())); }

  std::set<std::string> spellings_;
  bool has_erased_ = false;
};

struct erasure_part {
  batch change;
  std::string next;    // empty: the table's end
  std::string running; // an operation that has the value, and still needs its record
};

erasure_part plan_erasure_part(const snapshot& records, value_eraser eraser, table where, const std::string& from) {
  constexpr size_t records_max = 8192, writes_max = 64;
  erasure_part out;
  size_t seen = 0;
  records.scan_from(where, from, [&](std::string_view key, std::string_view bytes) {
    if (++seen > records_max || out.change.writes.size() == writes_max) out.next = key;
    auto clean =
        out.next.empty() && eraser.is_in(bytes) ? eraser.rewritten(where, std::string{key}, bytes) : std::nullopt;
    if (clean && where == table::operations && records.get(table::journal, key)) {
      out.running = key;
    } else if (clean) {
      out.change.conditions.push_back({where, clean->key, std::string{bytes}});
      out.change.writes.push_back(std::move(*clean));
    }
    return out.next.empty();
  });
  return out;
}

} // namespace

outcome<uint64_t> erase_from_history(job_context& job, const std::string& value) {
  uint64_t erased = 0;
  std::string running;
  for (auto where : {table::operations, table::events, table::dead_letters})
    for (std::optional<std::string> from = ""; from;) {
      auto part = TRY(job.blocking([&db = job.with.db, value, where, from]() -> outcome<erasure_part> {
        return plan_erasure_part(db.read(), value_eraser{value}, where, *from);
      }));
      auto done = part.change.writes.empty() ? outcome<void>{} : job.commit(part.change);
      if (!done && done.error().code == fault::precondition) continue; // the retention has removed one
      TRY(done);
      erased += part.change.writes.size();
      running = std::max(running, part.running);
      from = part.next.empty() ? std::nullopt : std::optional{part.next};
    }
  TRY(job.ask<void>(role::events, events_rewritten{}));
  if (running.empty()) return erased;
  return fail(fault::busy, "The running operation " + running + " still has the value; repeat this after its end");
}

} // namespace troupe
