#include "actors/records/event_cause.hpp"

#include "actors/records/records.hpp"

namespace troupe {

void mark_cause(batch& change, const message<schema::Operation>& operation) {
  for (auto& event : change.events)
    event = event.read([&](schema::Event::Reader from) {
      if (from.getType() != schema::Event::Type::LIFECYCLE || from.getOperation().size() > 0) return event;
      return changed(event, [&](schema::Event::Builder e) {
        operation.read([&](schema::Operation::Reader cause) {
          e.setOperation(cause.getId());
          if (cause.hasAncestors()) e.setAncestors(cause.getAncestors());
        });
      });
    });
}

std::vector<std::string> ancestors_of_parent(const snapshot& records, const header& head) {
  auto parent = head.parent.empty() ? std::nullopt : load<schema::Operation>(records, table::operations, head.parent);
  return parent ? parent->read([](auto op) { return to_vector(op.getAncestors()); }) : head.ancestors;
}

} // namespace troupe
