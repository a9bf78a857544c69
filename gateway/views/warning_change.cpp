#include "gateway/views/warning_change.hpp"

#include "actors/records/lifecycle_event.hpp"

namespace troupe {

outcome<propose> change_warning(const snapshot& records, const header& head, const std::string& uuid,
                                std::optional<std::string> status) {
  if (status && status != "new" && status != "acknowledged")
    return fail(fault::invalid, "The status of a warning can be set to \"new\" or \"acknowledged\"");
  auto found = find_warning(records, uuid);
  if (!found || found->member != 0) return fail(fault::not_found, "Warning not found");
  bool seen = status == "acknowledged";
  using state = schema::Warning::Status;
  auto all = std::make_shared<batch>();
  all->conditions.push_back(unchanged(records, table::warnings, found->key));
  if (status)
    all->writes.push_back(put(table::warnings, found->key, changed(found->record, [&](schema::Warning::Builder w) {
                                w.setStatus(seen ? state::ACKNOWLEDGED : state::NEW);
                              })));
  else
    all->writes.push_back(erase(table::warnings, found->key));
  header told = head;
  told.project.clear(); // it concerns the server
  all->events.push_back(lifecycle_event(told, "warning", uuid,
                                        !status ? "warning-deleted"
                                        : seen  ? "warning-acknowledged"
                                                : "warning-reset",
                                        "/1.0/warnings/" + uuid));
  return propose{*all};
}

} // namespace troupe
