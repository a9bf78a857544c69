#include "gateway/views/event_types.hpp"

#include "messages/event_catalog.hpp"

namespace troupe {

std::vector<message<schema::EventType>> shown_event_types() {
  std::vector<message<schema::EventType>> out;
  for (const auto& type : event_types())
    out.push_back(message<schema::EventType>::make([&](schema::EventType::Builder shown) {
      shown.setAction(std::string{type.action});
      shown.setSubject(type.subject());
      shown.setDescription(std::string{type.description});
      auto fields = type.fields();
      auto context = shown.initContext(fields.size());
      for (unsigned i = 0; i < context.size(); ++i) {
        context[i].setName(std::string{fields[i].name});
        context[i].setType(std::string{fields[i].type});
      }
    }));
  return out;
}

} // namespace troupe
