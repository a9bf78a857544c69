#include "actors/jobs/backup_status.hpp"
#include "actors/usage/usage.hpp"
#include "gateway/bus/ask.hpp"
#include "gateway/bus/methods.hpp"
#include "gateway/views/overview.hpp"

namespace troupe::on_bus {
namespace {

kj::Promise<void> reply_with_usage_history(const call_ptr& c, read_usage request) {
  return ask<read_usage::reply_type>(c->at, role::usage, std::move(request)).then([c](read_usage::reply_type&& found) {
    reply(c, found);
  });
}

} // namespace

kj::Promise<void> view_overview(const call_ptr& c) {
  return reply_from_blocking_thread(c, [&with = c->with(), head = c->at.head]() -> outcome<message<schema::Overview>> {
    return overview_for(with, head->who);
  });
}

kj::Promise<void> list_backup_statuses(const call_ptr& c) {
  using results = bus::Project::BackupStatusResults;
  bool volumes = c->params<bus::Project::BackupStatusParams>().getVolumes();
  return reply_from_blocking_thread(c, [&db = c->with().db, head = c->at.head, volumes]() -> outcome<message<results>> {
    auto found = backup_statuses(db.read(), head->who, head->project, volumes);
    return message<results>::make([&](results::Builder out) {
      auto items = out.initItems(count(found));
      for (unsigned i = 0; i < items.size(); ++i) found[i].read([&](auto one) { items.setWithCaveats(i, one); });
    });
  });
}

kj::Promise<void> view_host_usage(const call_ptr& c) {
  auto params = c->params<bus::Bus::UsageParams>();
  return reply_with_usage_history(c, {.range = text(params.getRange()), .pool = text(params.getPool())});
}

kj::Promise<void> view_instance_usage(const call_ptr& c) {
  return reply_with_usage_history(c, {text(c->params<bus::Instance::UsageParams>().getRange()), c->at.key()});
}

} // namespace troupe::on_bus
