#include "actors/instances/plans/instance_backup.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/records/instance_records.hpp"
#include "actors/storage/backup_files.hpp"
#include "backends/image/image_files.hpp"
#include "gateway/bus/binding.hpp"
#include "gateway/bus/bytes.hpp"
#include "gateway/bus/check.hpp"
#include "gateway/bus/methods.hpp"
#include "gateway/bus/page.hpp"
#include "gateway/views/backup_file.hpp"
#include "gateway/views/file_events.hpp"

#include <fcntl.h>
#include <sys/stat.h>

namespace troupe::on_bus {
namespace {

to_instance backup_owner(const call_ptr& c) { return {c->at.head->project, c->at.name()}; }

// A backup on its way in. The file is unnamed: it is gone if nobody finishes.
class spooled_backup {
public:
  explicit spooled_backup(place at) : at_{std::move(at)}, engaged_{at_.of->doings} {}

  bus::ByteStream::Client receive() {
    auto made = unnamed_file(at_.with().dir.spool);
    if (!made) refuse(made.error());
    file_ = std::make_shared<const unique_fd>(std::move(*made));
    return receive_file(at_, file_, [] {});
  }
  const place& at() const noexcept { return at_; }
  unique_fd take() {
    if (std::exchange(is_taken_, true)) refuse(fault::wrong_state, "The upload has already finished");
    return unique_fd{fcntl(file_->get(), F_DUPFD_CLOEXEC, 0)};
  }
  template <class Request>
  kj::Promise<operation_record> begin(role whom, Request request) {
    return begin_upload(at_, {std::move(file_)}, [at = at_, whom, request](const auto& head) mutable {
      request.head = head;
      return ask<operation_record>(at, whom, request);
    });
  }

private:
  place at_;
  activity::engagement engaged_;
  std::shared_ptr<const unique_fd> file_;
  bool is_taken_ = false;
};

class instance_upload final : public bus::InstanceUpload::Server {
public:
  instance_upload(place at, std::string name, std::string pool)
      : backup_{std::move(at)}, name_{std::move(name)}, pool_{std::move(pool)} {}

  bus::ByteStream::Client receive() { return backup_.receive(); }

  kj::Promise<void> finish(FinishContext context) override {
    auto read = [file = std::make_shared<unique_fd>(backup_.take()), head = backup_.at().head] {
      return read_import(std::move(*file), head);
    };
    return on_blocking_thread(backup_.at(), read).then([this, context](import_backup&& found) mutable {
      found.name = name_;
      found.pool = pool_;
      auto instance = backup_.at().below(name_.empty() ? found.index->name : name_);
      return backup_.begin(role::instances, std::move(found))
          .then([this, context, instance](operation_record&& record) mutable {
            context.getResults().setOperation(operation_handle(backup_.at(), record));
            if (!backup_.at().head->plan) context.getResults().setInstance(handle_of<bus::Instance>(unbound(instance)));
          });
    });
  }

private:
  spooled_backup backup_;
  std::string name_, pool_;
};

class volume_upload final : public bus::VolumeUpload::Server {
public:
  volume_upload(place at, std::string name) : backup_{std::move(at)}, name_{std::move(name)} {}

  bus::ByteStream::Client receive() { return backup_.receive(); }

  kj::Promise<void> finish(FinishContext context) override {
    auto read = [file = std::make_shared<unique_fd>(backup_.take()), head = backup_.at().head,
                 pool = backup_.at().name(),
                 name = name_] { return read_volume_import(std::move(*file), head, pool, name); };
    return on_blocking_thread(backup_.at(), read).then([this, context](import_volume_backup&& found) mutable {
      auto volume = backup_.at();
      volume.names = {found.pool, "custom", found.name};
      return backup_.begin(role::pools, std::move(found))
          .then([this, context, volume](operation_record&& record) mutable {
            context.getResults().setOperation(operation_handle(backup_.at(), record));
            if (!backup_.at().head->plan) context.getResults().setVolume(handle_of<bus::Volume>(unbound(volume)));
          });
    });
  }

private:
  spooled_backup backup_;
  std::string name_;
};

// `tell` says how large it is, before it is sent.
kj::Promise<void> send_backup(const call_ptr& c, std::string name, bus::ByteStream::Client to,
                              std::function<void(uint64_t size)> tell) {
  using file = std::shared_ptr<const unique_fd>;
  auto open_it = [&with = c->with(), name = std::move(name)]() -> outcome<file> {
    auto opened = open_backup(with, name);
    if (!opened) return tl::unexpected{opened.error()};
    return std::make_shared<const unique_fd>(std::move(*opened));
  };
  return on_blocking_thread(c->at, open_it).then([c, to = kj::mv(to), tell](file&& opened) mutable {
    struct stat info {};
    if (fstat(opened->get(), &info) != 0) refuse(fail_errno(errno, "Cannot stat the backup").value());
    auto size = static_cast<uint64_t>(info.st_size);
    tell(size);
    return send_file(c->at, opened, size, kj::mv(to));
  });
}

kj::Promise<void> send_packed(const call_ptr& c, const std::shared_ptr<saga>& plan, bus::ByteStream::Client to) {
  auto reader = value_of(stream_instead(*plan));
  return ask<operation_record>(c->at, role::operations, begin_saga{plan})
      .then([c, reader, to = kj::mv(to)](operation_record&& begun) mutable {
        // The stream breaks if the operation fails, and the operation has the reason.
        auto explain = [c, reader, id = id_of(begun)](kj::Exception&& broken) {
          shutdown(reader->get(), SHUT_RDWR);
          return ask<operation_record>(c->at, role::operations, await_operation{id})
              .then([broken = kj::mv(broken)](operation_record&& ended) mutable {
                check_success(ended);
                kj::throwFatalException(kj::mv(broken));
              });
        };
        return send_stream(c->at, reader, kj::mv(to)).catch_(kj::mv(explain));
      });
}

} // namespace

kj::Promise<void> stream_instance(const call_ptr& c) {
  auto params = c->params<bus::Instance::ExportParams>();
  auto post = copy_of<schema::BackupsPost>(params.getOptions());
  return send_packed(c, value_of(plan_backup(c->with(), c->at.name(), {post, c->at.head})), params.getTo());
}

kj::Promise<void> list_backups(const call_ptr& c) {
  auto records = c->with().db.read();
  if (!records.get(table::instances, c->at.key())) refuse(fault::not_found, "Instance not found");
  auto found = backups_of(records, c->at.head->project, c->at.name());
  auto items = c->results<bus::Instance::BackupsResults>().initItems(static_cast<unsigned>(found.size()));
  for (unsigned i = 0; i < found.size(); ++i) {
    found[i].read([&](schema::BackupSpec::Reader spec) {
      copy_shown(spec, items[i].initSpec());
      items[i].setSize(spec.getSize());
    });
    items[i].setEtag(etag_of(found[i].bytes()));
  }
  return kj::READY_NOW;
}

kj::Promise<void> make_backup(const call_ptr& c) {
  auto post = copy_of<schema::BackupsPost>(c->params<schema::BackupsPost>());
  return begin(c, std::nullopt, role::instances,
               letter_to_instance{backup_owner(c), envelope<schema::BackupsPost>{post, c->at.head}});
}

kj::Promise<void> rename_backup(const call_ptr& c) {
  auto params = c->params<bus::Instance::RenameBackupParams>();
  change_backup request{mail::Edit::RENAME, c->at.head, params.getBackup(), params.getName()};
  return begin(c, std::nullopt, role::instances, letter_to_instance{backup_owner(c), std::move(request)});
}

kj::Promise<void> delete_backup(const call_ptr& c) {
  return begin(
      c, std::nullopt, role::instances,
      letter_to_instance{backup_owner(c), change_backup{mail::Edit::REMOVE, c->at.head,
                                                        c->params<bus::Instance::DeleteBackupParams>().getBackup()}});
}

kj::Promise<void> export_backup(const call_ptr& c) {
  auto name = text(c->params<bus::Instance::ExportBackupParams>().getBackup());
  auto found =
      load<schema::BackupSpec>(c->with().db.read(), backups_table, backup_key(c->at.head->project, c->at.name(), name));
  if (!found) refuse(fault::not_found, "Backup not found");
  tell_instance_event(c->with(), *c->at.head, c->at.name(), "instance-backup-retrieved", "/backups/" + name, {});
  return send_backup(c, found->read([](auto b) { return text(b.getFile()); }),
                     c->params<bus::Instance::ExportBackupParams>().getTo(),
                     [c](uint64_t size) { c->results<bus::Instance::ExportBackupResults>().setSize(size); });
}

kj::Promise<void> import_instance(const call_ptr& c) {
  auto params = c->params<bus::InstanceImport>();
  auto made = kj::heap<instance_upload>(c->at, text(params.getName()), text(params.getPool()));
  auto results = c->results<bus::Instances::ImportResults>();
  results.setBackup(made->receive());
  results.setUpload(kj::mv(made));
  return kj::READY_NOW;
}

// ---- of custom volumes, whose names are: pool, type, name

namespace {

using volume_verb = change_volume_backup::verb;

volume_place volume_place_at(const call_ptr& c, const snapshot& records) {
  if (c->at.name(1) != "custom") refuse(fault::invalid, "Only custom volumes have backups here");
  return place_of(records, *c->at.head, c->at.name(0), c->at.name(2));
}

template <class Params>
change_volume_backup changing_of_volume(const call_ptr& c, volume_verb what) {
  return {what, c->at.name(0), c->at.name(2), text(c->params<Params>().getBackup()), "", c->at.head};
}

} // namespace

kj::Promise<void> list_volume_backups(const call_ptr& c) {
  auto records = c->with().db.read();
  auto of = volume_place_at(c, records);
  if (!records.get(table::custom_volumes, of.key())) refuse(fault::not_found, "Storage volume not found");
  auto found = backups_of(records, of);
  auto items = c->results<bus::Volume::BackupsResults>().initItems(static_cast<unsigned>(found.size()));
  for (unsigned i = 0; i < found.size(); ++i) {
    found[i].read([&](schema::VolumeBackupSpec::Reader spec) {
      copy_shown(spec, items[i].initSpec());
      items[i].setSize(spec.getSize());
    });
    items[i].setEtag(etag_of(found[i].bytes()));
  }
  return kj::READY_NOW;
}

kj::Promise<void> back_up_volume_(const call_ptr& c) {
  auto post = copy_of<schema::VolumeBackupsPost>(c->params<schema::VolumeBackupsPost>());
  volume_place_at(c, c->with().db.read());
  return begin(c, std::nullopt, role::pools, back_up_volume{c->at.name(0), c->at.name(2), {post, c->at.head}});
}

kj::Promise<void> stream_volume(const call_ptr& c) {
  auto params = c->params<bus::Volume::ExportParams>();
  auto records = c->with().db.read();
  volume_place_at(c, records);
  back_up_volume request{
      c->at.name(0), c->at.name(2), {copy_of<schema::VolumeBackupsPost>(params.getOptions()), c->at.head}};
  return send_packed(c, value_of(plan_of(records, request)), params.getTo());
}

kj::Promise<void> rename_volume_backup(const call_ptr& c) {
  using params = bus::Volume::RenameBackupParams;
  auto request = changing_of_volume<params>(c, volume_verb::rename);
  request.new_name = text(c->params<params>().getName());
  return begin(c, std::nullopt, role::pools, std::move(request));
}

kj::Promise<void> delete_volume_backup_(const call_ptr& c) {
  return begin(c, std::nullopt, role::pools,
               changing_of_volume<bus::Volume::DeleteBackupParams>(c, volume_verb::remove));
}

kj::Promise<void> export_volume_backup_(const call_ptr& c) {
  auto params = c->params<bus::Volume::ExportBackupParams>();
  auto records = c->with().db.read();
  auto found = load<schema::VolumeBackupSpec>(records, volume_backups_table,
                                              volume_backup_key(volume_place_at(c, records), view(params.getBackup())));
  if (!found) refuse(fault::not_found, "Backup not found");
  tell_volume_backup_retrieved(c->with(), *c->at.head, c->at.name(0), c->at.name(2), text(params.getBackup()));
  return send_backup(c, found->read([](auto b) { return text(b.getFile()); }), params.getTo(),
                     [c](uint64_t size) { c->results<bus::Volume::ExportBackupResults>().setSize(size); });
}

kj::Promise<void> import_volume(const call_ptr& c) {
  auto made = kj::heap<volume_upload>(c->at, text(c->params<bus::Pool::ImportVolumeParams>().getName()));
  auto results = c->results<bus::Pool::ImportVolumeResults>();
  results.setBackup(made->receive());
  results.setUpload(kj::mv(made));
  return kj::READY_NOW;
}

} // namespace troupe::on_bus
