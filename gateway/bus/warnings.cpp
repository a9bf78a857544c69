#include "gateway/bus/check.hpp"
#include "gateway/bus/methods.hpp"
#include "gateway/bus/page.hpp"
#include "gateway/views/warning_change.hpp"

namespace troupe::on_bus {
namespace {

kj::Promise<void> change(const call_ptr& c, std::optional<std::string> status) {
  return ask<void>(c->at, role::store,
                   value_of(change_warning(c->with().db.read(), *c->at.head, c->at.name(), std::move(status))));
}

} // namespace

// Those of other members are in another table, so the page is cut from all of them.
kj::Promise<void> list_warnings(const call_ptr& c) {
  using results = bus::Bus::WarningsResults;
  auto page = c->params<bus::Page>();
  auto work = [&db = c->with().db, after = text(page.getAfter()), most = page_size(page.getLimit()),
               filter = filter_of(page)]() -> outcome<message<results>> {
    std::map<std::string, message<schema::Warning>> found;
    for (auto warnings = all_warnings(db.read()); auto& one : warnings) {
      auto key = one.member == 0 ? one.key : one.key + '@' + std::to_string(one.member);
      if (key > after && (filter.empty() || one.record.read([&](auto warning) { return passes(filter, warning); })))
        found.emplace(std::move(key), one.record);
    }
    return message<results>::make([&](results::Builder out) {
      auto items = out.initItems(static_cast<unsigned>(std::min<size_t>(found.size(), most)));
      auto at = found.begin();
      for (auto item : items) (at++)->second.read([&](auto warning) { copy_shown(warning, item); });
      out.setNext(at == found.end() ? "" : std::prev(at)->first);
    });
  };
  return reply_from_blocking_thread(c, std::move(work));
}

kj::Promise<void> view_warning(const call_ptr& c) {
  auto found = find_warning(c->with().db.read(), c->at.name());
  if (!found) refuse(fault::not_found, "Warning not found");
  reply(c, found->record);
  return kj::READY_NOW;
}

kj::Promise<void> update_warning(const call_ptr& c) {
  return change(c, text(c->params<schema::WarningPut>().getStatus()));
}

kj::Promise<void> delete_warning_(const call_ptr& c) { return change(c, std::nullopt); }

} // namespace troupe::on_bus
