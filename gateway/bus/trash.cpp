#include "actors/trash/trash.hpp"
#include "actors/trash/trash_access.hpp"
#include "gateway/bus/ask.hpp"
#include "gateway/bus/methods.hpp"

namespace troupe::on_bus {

kj::Promise<void> list_trash(const call_ptr& c) {
  using results = bus::Bus::TrashResults;
  auto params = c->params<bus::Bus::TrashParams>();
  auto project = params.getAllProjects() ? "" : text(params.getProject());
  return reply_from_blocking_thread(c, [&db = c->with().db, head = c->at.head, project]() -> outcome<message<results>> {
    return with_items<results>(shown_trash(db.read(), head->who, project));
  });
}

kj::Promise<void> view_trash_entry(const call_ptr& c) {
  auto records = c->with().db.read();
  reply(c, shown_trash_entry(records, value_of(trash_entry_for(records, c->at.head->who, c->at.name(), "view"))));
  return kj::READY_NOW;
}

kj::Promise<void> restore_trash_entry(const call_ptr& c) {
  return begin(c, std::nullopt, role::trash,
               restore_request(c->at.name(), c->params<schema::TrashRestorePost>(), c->at.head));
}

kj::Promise<void> delete_trash_entry(const call_ptr& c) {
  return begin(c, std::nullopt, role::trash, delete_from_trash{c->at.head, c->at.name()});
}

} // namespace troupe::on_bus
