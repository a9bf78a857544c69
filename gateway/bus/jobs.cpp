#include "actors/jobs/jobs.hpp"
#include "actors/jobs/job_status.hpp"
#include "gateway/bus/ask.hpp"
#include "gateway/bus/bytes.hpp"
#include "gateway/bus/methods.hpp"

namespace troupe::on_bus {
namespace {

std::string type_of_job(const call_ptr& c) {
  return short_name(c->type) == "BackupJob" ? "backup_job" : "replication_job";
}

job_request_head job_at(const call_ptr& c) { return {c->at.head, c->at.name()}; }

template <class Schema>
void reply_with_items(const call_ptr& c, const std::vector<message<Schema>>& all) {
  auto items = c->context.getResults().init("items", count(all)).template as<capnp::List<Schema>>();
  for (unsigned i = 0; i < items.size(); ++i) all[i].read([&](auto item) { copy_shown(item, items[i]); });
}

} // namespace

kj::Promise<void> view_job_state(const call_ptr& c) {
  auto records = c->with().db.read();
  reply_with_items(c, shown_job_states(records, value_of(find_job(records, type_of_job(c), c->at.name()))));
  return kj::READY_NOW;
}

kj::Promise<void> start_job(const call_ptr& c) {
  auto post = copy_of<schema::JobStatePost>(c->params<schema::JobStatePost>());
  return begin(c, std::nullopt, role::backups, start_job_action{job_at(c), type_of_job(c), post});
}

kj::Promise<void> list_job_backups(const call_ptr& c) {
  return ask<list_stored_backups::reply_type>(c->at, role::backups, list_stored_backups{job_at(c)})
      .then([c](list_stored_backups::reply_type&& backups) { reply_with_items(c, backups); });
}

kj::Promise<void> restore_job_backup(const call_ptr& c) {
  auto params = c->params<bus::BackupJob::RestoreParams>();
  return begin(
      c, std::nullopt, role::backups,
      use_stored_backup{job_at(c), text(params.getBackup()), copy_of<schema::StoredBackupPost>(params.getAs())});
}

kj::Promise<void> delete_job_backup(const call_ptr& c) {
  auto id = text(c->params<bus::BackupJob::DeleteBackupParams>().getBackup());
  return begin(c, std::nullopt, role::backups, use_stored_backup{job_at(c), id, std::nullopt});
}

kj::Promise<void> read_job_file(const call_ptr& c) {
  auto params = c->params<bus::BackupJob::ReadFileParams>();
  return ask<stored_file>(c->at, role::backups,
                          read_stored_file{job_at(c), text(params.getBackup()), text(params.getPath())})
      .then([c, to = params.getTo()](stored_file&& file) mutable {
        c->results<bus::BackupJob::ReadFileResults>().setDirectory(file.is_directory);
        return send_stream(c->at, std::move(file.content), kj::mv(to));
      });
}

kj::Promise<void> list_job_files(const call_ptr& c) {
  auto params = c->params<bus::BackupJob::ListFilesParams>();
  return ask<list_stored_files::reply_type>(
             c->at, role::backups, list_stored_files{job_at(c), text(params.getBackup()), text(params.getPath())})
      .then([c](const list_stored_files::reply_type& files) { reply_with_items(c, files); });
}

kj::Promise<void> update_job_backup(const call_ptr& c) {
  auto params = c->params<bus::BackupJob::UpdateBackupParams>();
  return begin(c, std::nullopt, role::backups,
               use_stored_backup{job_at(c), text(params.getBackup()), std::nullopt, params.getBody().getPinned()});
}

kj::Promise<void> report_job_replicas(const call_ptr& c) {
  return ask<void>(c->at, role::backups,
                   report_replicas{copy_of<schema::ReplicaReport>(c->params<schema::ReplicaReport>())});
}

} // namespace troupe::on_bus
