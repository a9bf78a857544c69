#include "gateway/bus/methods.hpp"
#include "gateway/bus/page.hpp"
#include "gateway/views/permission_lists.hpp"

#include <charconv>

namespace troupe::on_bus {

kj::Promise<void> list_permissions(const call_ptr& c) {
  using results = bus::Auth::PermissionsResults;
  auto params = c->params<bus::Auth::PermissionsParams>();
  auto page = params.getPage();
  auto type = text(params.getEntityType()), after = text(page.getAfter());
  if (!type.empty() && !find_entity_type(type)) refuse(fault::invalid, "There is no entity type \"" + type + '"');
  size_t before = 0;
  auto [end, problem] = std::from_chars(after.data(), after.data() + after.size(), before);
  if (!after.empty() && (problem != std::errc{} || end != after.data() + after.size()))
    refuse(fault::invalid, "\"after\" must be the \"next\" value of the previous page");
  auto most = page.getLimit() == 0 ? page_max : std::min(page.getLimit(), page_max);
  auto work = [&db = c->with().db, head = c->at.head, type, project = text(params.getProject()), before, most,
               filter = filter_of(page)]() -> outcome<message<results>> {
    auto records = db.read();
    auto given = givers(records);
    auto show = [&](bus::PermissionView::Builder out, const permission& one) {
      record_of(one).read([&](auto p) { out.setSpec(p); });
      auto& groups = given[one];
      fill(out.initGroups(static_cast<unsigned>(groups.size())), groups);
    };
    auto wanted = [&](const permission& one) {
      if (filter.empty()) return true;
      capnp::MallocMessageBuilder scratch;
      auto item = scratch.initRoot<bus::PermissionView>();
      show(item, one);
      return passes(filter, item.asReader());
    };
    std::vector<permission> shown;
    size_t counted = 0, next = 0;
    each_permission(head->who, records, type, project, [&](const permission& one) {
      if (++counted <= before || next > 0 || !wanted(one)) return;
      if (shown.size() == most)
        next = counted - 1;
      else
        shown.push_back(one);
    });
    return message<results>::make([&](results::Builder out) {
      auto items = out.initItems(static_cast<unsigned>(shown.size()));
      for (unsigned i = 0; i < shown.size(); ++i) show(items[i], shown[i]);
      if (next > 0) out.setNext(std::to_string(next));
    });
  };
  return reply_from_blocking_thread(c, std::move(work));
}

} // namespace troupe::on_bus
