#include "actors/archives/repository_step.hpp"
#include "actors/config/volume_content.hpp"
#include "actors/instances/plans/saved_state.hpp"
#include "actors/jobs/backups.hpp"
#include "actors/operations/saga_pins.hpp"
#include "actors/records/location.hpp"
#include "actors/records/member_parts.hpp"
#include "actors/records/shared_pools.hpp"
#include "actors/records/versioned_ids.hpp"
#include "actors/storage/trash_plans.hpp"
#include "backends/backup/disk_pieces.hpp"
#include "backends/backup/stored_files.hpp"
#include "messages/json_text.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/sha256.hpp"
#include "runtime/base/text.hpp"
#include "runtime/base/uuid.hpp"

#include <filesystem>
#include <linux/magic.h>
#include <sys/statfs.h>

namespace troupe {
namespace {

/// An instance or custom volume, and what its backup does.
struct backup_source {
  repository_order order;
  std::string pool, volume, copy;           // as steps name them; without a copy, the volume is read
  std::vector<copied_machine> writers = {}; // the running instances that are held during the copy
  std::string entity, event_kind, event_entity, url;
  std::string subject = {};
  bool has_hooks = false, skips_hooks = false;
};

std::string digests_directory(const job_run& run) { return backup_cache_of(run.with) + '/' + run.job.name + "/disks"; }

std::vector<std::string> excluded_paths(const config_map& config) {
  std::vector<std::string> out;
  for (const auto& path : words_of(get(config, "backups.exclude")))
    if (auto normal = normal_guest_path(path); !normal.empty()) out.push_back(normal);
  for (auto& path : out) // restic negates a class only with ^
    for (auto at = path.find("[!"); at != std::string::npos; at = path.find("[!", at + 1))
      if (path[at - 1] != '\\') path[at + 1] = '^';
  return out;
}

outcome<backup_source> source_of_instance(const snapshot& records, const std::string& key) {
  auto spec = own_instance(records, key);
  if (!spec) return fail(fault::not_found, "Instance not found");
  auto without_state = changed(*spec, [](schema::InstanceSpec::Builder s) { s.setStateful(false); });
  return without_state.read([&](schema::InstanceSpec::Reader is) -> outcome<backup_source> {
    auto project = text(is.getProject()), name = text(is.getName());
    bool is_vm = is.getType() == schema::InstanceType::VIRTUAL_MACHINE;
    auto texts = describe_backup(records, is, {}, false);
    backup_source out{.order = {.of = {.type = std::string{word_of(is.getType())}, .project = project, .name = name},
                                .kind = is_vm ? backup_kind::machine : backup_kind::container,
                                .index = texts.index,
                                .description = texts.description},
                      .pool = text(is.getPool()),
                      .volume = volume_word(is.getType(), instance_key(project, name)),
                      .copy = "snapshots/" + make_uuid_v4(),
                      .entity = "instance/" + key,
                      .event_kind = "instance",
                      .event_entity = name,
                      .url = url_of_in("instances", project, name)};
    auto effective = expand(records, is);
    if (!is_vm) out.order.excluded = excluded_paths(effective.config);
    out.order.index +=
        index_line("volumes", dump_json(nlohmann::json(ids_of_disks(records, project, effective.devices)))) +
        index_line("idmap_base", std::to_string(is.getIdmapBase())) +
        index_line("idmap_size", std::to_string(is.getIdmapSize()));
    if (auto writer = TRY(find_copied(records, is))) out.writers.push_back(*writer);
    bool names_hooks =
        effective.config.contains("backups.hook.before") || effective.config.contains("backups.hook.after");
    out.has_hooks = names_hooks && !out.writers.empty();
    out.skips_hooks = names_hooks && out.writers.empty();
    for (auto& [device, options] : effective.devices)
      if (is_vm && !out.writers.empty() && is_root(options)) out.order.running = {instance_key(project, name), device};
    return out;
  });
}

outcome<backup_source> source_of_volume(const snapshot& records, const std::string& key) {
  auto volume = own_volume(records, key);
  if (!volume) return fail(fault::not_found, "Storage volume not found");
  auto where = place_of(*volume);
  auto content = content_of(*volume);
  backup_source out{
      .order = {.of = {.type = "custom", .project = where.project, .pool = where.pool, .name = where.name},
                .kind = is_disk(content) ? backup_kind::disk : backup_kind::volume,
                .index = volume->read([&](auto v) { return describe_volume(records, v, {}, false); })},
      .pool = where.pool,
      .volume = where.volume(content),
      .copy = (is_disk(content) ? "disks/backup-" : "custom/backup-") + make_uuid_v4(),
      .entity = "storage-volume/" + key,
      .event_kind = "storage-volume",
      .event_entity = where.pool + "/custom/" + where.name,
      .url = where.url()};
  if (!is_disk(content)) out.order.excluded = excluded_paths(config_in(*volume));
  if (content == "iso") return out;
  std::vector<vm_disk> attachments;
  for (auto& user : running_users(records, where)) {
    auto spec = own_instance(records, in_project(user.first, user.second));
    if (!spec) continue;
    auto writer = TRY(spec->read([&](auto is) { return find_copied(records, is); }));
    if (!writer) continue;
    writer->at_once = traits_of(driver_name_of(records, where.pool)).snapshots;
    out.writers.push_back(*writer);
    for (auto& [device, options] : spec->read([&](auto is) { return expand(records, is).devices; }))
      if (is_disk_of(records, user.first, options, where))
        attachments.push_back({instance_key(user.first, user.second), device});
  }
  bool is_shared = is_true(get(volume->read([](auto v) { return to_map(v.getConfig()); }), "security.shared"));
  if (content == "block" && attachments.size() == 1 && !is_shared) out.order.running = attachments.front();
  return out;
}

// The new bitmap starts before the copy, and the old one ends after it, so no write is missed. What the host has cached
// of earlier writes must be in the copy.
outcome<void> start_bitmap(const job_run& run, backup_source& source) {
  auto bitmap = bitmap_prefix(run.job.name) + random_hex(8);
  auto driver = TRY(await_driver(run.with, source.pool));
  return run.context.blocking([&]() -> outcome<void> {
    TRY(disk_changes::of(run.with.machines)->record_changes(*source.order.running, bitmap, piece_bytes));
    auto volume = TRY(driver->use(volume_named(source.volume)));
    if (fsync(TRY(open_path(volume.disk, O_RDONLY)).get()) != 0) return fail_errno(errno, "Cannot sync the disk");
    source.order.bitmap = bitmap;
    return {};
  });
}

// An instance that is starting or stopping cannot be copied, but soon can.
outcome<backup_source> await_source(const job_run& run, const record_key& of) {
  outcome<backup_source> source;
  TRY(run.context.await_records(std::chrono::minutes{1}, [&] {
    auto records = run.with.db.read();
    source = (of.first == table::instances ? source_of_instance : source_of_volume)(records, of.second);
    if (!source) return source.error().code != fault::wrong_state;
    source->subject = backup_subject(records, of);
    source->order.of.id = id_of_record(records, of).id;
    source->order.of.project_id = id_of_record(records, {table::projects, source->order.of.project}).id;
    source->order.of.origin = backup_origin(of.first, *records.get(of.first, of.second));
    return true;
  }));
  if (!source) return source;
  auto& order = source->order;
  auto owner = owner_of_backups(run);
  order.repository = repository_of(run);
  std::tie(order.of.host, order.of.job, order.of.server) = std::tie(owner.host, owner.job, owner.server);
  order.index += index_line("resource_id", order.of.id) + index_line("excluded", joined(order.excluded, ", ")) +
                 index_line("project_id", order.of.project_id) + index_line("server_id", order.of.server);
  order.digests = digests_directory(run) + '/' + sha256_hex(of.second);
  return source;
}

/// Keeps the volume as it is while it is read. `wrong_state`: an instance runs with it.
outcome<pins_ptr> pin_at_rest(const job_run& run, const backup_source& source) {
  const auto& of = source.order.of;
  std::set<std::string> users;
  if (of.pool.empty())
    users.insert(instance_key(of.project, of.name));
  else
    for (auto attached = instances_with_volume(run.context.records(), {of.project, of.pool, of.name});
         const auto& user : attached)
      users.insert(user.read([](auto s) { return instance_key(view(s.getProject()), view(s.getName())); }));
  auto own = volume_pin(source.pool, source.volume);
  pin_request request{{{own, pin_kind::read}, {own, pin_kind::freeze}}, "Backing up without a copy"};
  for (const auto& user : users)
    if (instance_pin(user) != own) request.pins.push_back({instance_pin(user), pin_kind::freeze});
  auto pins = run.is_dry ? nullptr : TRY(take_pins_and_wait(run.with, request));
  return run.context.blocking([&]() -> outcome<pins_ptr> {
    for (const auto& user : users) {
      if (!is_at_rest(run.with.db.read(), user))
        return fail(fault::wrong_state, "The pool has no space for the copy that is needed while " + user +
                                            " runs; stop it, or free space");
      if (pins) run.with.containers.end_file_sessions(user);
    }
    if (pins && !of.pool.empty()) run.with.containers.end_file_sessions(own);
    return pins;
  });
}

/// The backup of one or more volumes from one instant. The first may be an instance, which has the others.
class backup_group {
public:
  explicit backup_group(job_run& run) : run_{run} {}

  outcome<void> store(const std::vector<record_key>& group) {
    for (const auto& one : group) sources_.push_back(TRY(await_source(run_, one)));
    for (auto& source : sources_) TRY(check_space(source));
    if (run_.is_dry) return {};
    mark_set();
    for (auto& source : sources_)
      if (auto started = source.order.running ? start_bitmap(run_, source) : outcome<void>{}; !started) {
        log().warn("The backup of {} reads its whole disk: {}", source.entity, started.error().message);
        source.order.running.reset();
      }
    return run_.perform(role::operations, begin_saga{plan()});
  }

  /// `whole`: the result of `store`.
  store_result finish(size_t index, const outcome<void>& whole) {
    if (index >= sources_.size()) return {whole};
    const auto& source = sources_[index];
    store_result out{whole, !source.order.figures->empty(), !orders_.hooks->has_value(), detail_of(source)};
    if (out.is_stored && (index > 0 || !whole)) out.done = show_as_operation(source, whole.has_value());
    if (index == 0 && out.done) out.done = *orders_.hooks;
    return out;
  }

private:
  // Without snapshots, the copy must not fill the pool. Some file systems share its blocks.
  outcome<void> check_space(backup_source& source) {
    constexpr uint64_t margin = 10; // a tenth more must be free
    auto driver = TRY(await_driver(run_.with, source.pool));
    auto volume = volume_named(source.volume);
    struct statfs space {};
    bool fits = TRY(run_.context.blocking([&]() -> outcome<bool> {
      TRY(driver->check_exportable(volume));
      if (driver->traits().snapshots || driver->traits().is_remote) return true;
      if (statfs(TRY(driver->use(volume)).written().c_str(), &space) != 0)
        return fail_errno(errno, "Cannot read the pool");
      auto available = space.f_bavail * static_cast<uint64_t>(space.f_bsize);
      if (space.f_blocks - space.f_bfree < space.f_bavail / 2) return true;
      auto needed = copied_bytes_[source.pool] += TRY(driver->usage(volume));
      return needed + needed / margin < available;
    }));
    if (fits) return {};
    auto pins = pin_at_rest(run_, source);
    if (!pins && space.f_type != EXT4_SUPER_MAGIC && space.f_type != TMPFS_MAGIC) return {};
    pins_.push_back(TRY(pins));
    source.copy.clear();
    return {};
  }

  void mark_set() {
    if (sources_.size() < 2) return;
    auto set = make_uuid_v4();
    for (auto& source : sources_) {
      source.order.of.set = set;
      source.order.is_primary = &source == &sources_.front();
    }
    sources_.front().order.index += index_line("set", set) + index_line("set_size", std::to_string(sources_.size()));
  }

  saga saga_about(const backup_source& source) const {
    saga out{"backup.store", "Backing up to a repository", run_.head_in(source.order.of.project)};
    out.entity = source.entity;
    out.resources = {{source.event_kind == "instance" ? "instances" : "storage_volumes", {source.url}}};
    return out;
  }

  void add_record(saga& to, const backup_source& source) const {
    to.commit.writes.push_back(put_stored(run_, source.subject, began_at_));
    to.commit.events.push_back(lifecycle_event(*run_.head_in(source.order.of.project), source.event_kind,
                                               source.event_entity, source.event_kind + "-backup-stored", source.url,
                                               {{"job", run_.job.name}}));
  }

  saga_step hook_step(const char* phase) const {
    return typed_step<schema::HookStep>("backup.hook", [&](auto args) {
      args.setProject(sources_.front().order.of.project);
      args.setName(sources_.front().order.of.name);
      args.setPhase(phase);
      args.setTimeout(std::to_string(run_.duration("hooks.timeout").count()));
    });
  }

  /// The copies, within the holds of their writers, within the hooks.
  std::vector<saga_step> snapshot_steps() const {
    std::vector<saga_step> out;
    std::map<std::string, copied_machine> writers;
    for (const auto& source : sources_) {
      if (!source.copy.empty())
        out.push_back({"volume.copy", {{"pool", source.pool}, {"from", source.volume}, {"volume", source.copy}}});
      for (const auto& writer : source.writers) writers.emplace(in_project(writer.project, writer.name), writer);
    }
    auto wrap = [&](const saga_step& first, const saga_step& last) {
      out.insert(out.begin(), first);
      out.push_back(last);
    };
    for (auto& [key, writer] : writers) {
      saga held;
      writer.at_once &= sources_.size() == 1;
      copy_at_rest(held, writer, {});
      if (held.before.size() > 1) wrap(held.before.front(), held.before.back());
    }
    if (sources_.front().has_hooks) wrap(hook_step("before"), hook_step("after"));
    return out;
  }

  saga plan() {
    auto out = saga_about(sources_.front());
    out.may_cancel = true;
    out.before = snapshot_steps();
    for (const auto& source : sources_) {
      const auto& from = source.copy.empty() ? source.volume : source.copy;
      out.before.push_back(typed_step<schema::RepositoryStep>("repository.store", [&](auto args) {
        args.setJob(run_.job.name);
        args.setPool(source.pool);
        args.setFrom(from);
      }));
      orders_.by_volume[in_project(source.pool, from)] = source.order;
      add_record(out, source);
      if (!source.copy.empty())
        out.after.push_back({"volume.destroy", {{"pool", source.pool}, {"volume", source.copy}}});
    }
    out.input = std::make_shared<const repository_orders>(orders_);
    return out;
  }

  // Clients find each backup, with its figures, as an operation of its own volume.
  outcome<void> show_as_operation(const backup_source& source, bool is_recorded) const {
    auto shown = saga_about(source);
    nlohmann::json figures;
    for (const auto& [key, value] : *source.order.figures) figures[key] = parse_json(value);
    shown.metadata = dump_json(figures);
    if (!is_recorded) add_record(shown, source);
    return run_.context.run(role::operations, begin_saga{shown}, on_cancel::finish);
  }

  std::string detail_of(const backup_source& source) const {
    std::vector<std::string> parts;
    if (auto added = parse_number<uint64_t>(get(*source.order.figures, "added_bytes")))
      parts.push_back(std::to_string((*added + 1023) / 1024) + " KiB added");
    if (&source != &sources_.front()) parts.push_back("with " + sources_.front().order.of.name);
    if (source.has_hooks) parts.emplace_back("with hooks");
    if (source.skips_hooks) parts.emplace_back("no hook ran, as it is stopped or frozen");
    if (source.copy.empty()) parts.emplace_back("read in place, as the pool has no space for a copy");
    if (!source.order.excluded.empty()) parts.push_back("without " + joined(source.order.excluded, ", "));
    return joined(parts, "; ");
  }

  job_run& run_;
  const int64_t began_at_ = now_ns();
  std::vector<backup_source> sources_;
  repository_orders orders_;
  std::map<std::string, uint64_t> copied_bytes_; // by pool
  std::vector<pins_ptr> pins_;
};

} // namespace

std::vector<store_result> store_together(job_run& run, const std::vector<record_key>& group) {
  backup_group work{run};
  auto whole = work.store(group);
  std::vector<store_result> out;
  while (out.size() < group.size()) out.push_back(work.finish(out.size(), whole));
  return out;
}

outcome<void> keep_digests_of(const job_run& run, const backup_selection& selected) {
  std::set<std::string> wanted;
  for (auto* keys : {&selected.instances, &selected.volumes})
    for (auto& key : *keys) wanted.insert(sha256_hex(key));
  std::error_code problem;
  std::filesystem::create_directories(digests_directory(run), problem);
  if (problem) return fail_errno(problem.value(), "Cannot create " + digests_directory(run));
  for (auto& file : std::filesystem::directory_iterator{digests_directory(run), problem})
    if (!wanted.contains(file.path().filename())) std::filesystem::remove(file, problem);
  return {};
}

} // namespace troupe
