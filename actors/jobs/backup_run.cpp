#include "actors/archives/repository_step.hpp"
#include "actors/config/server_keys.hpp"
#include "actors/config/volume_content.hpp"
#include "actors/instances/instance_saved_state.hpp"
#include "actors/jobs/backups.hpp"
#include "actors/jobs/job_selection.hpp"
#include "actors/jobs/job_status.hpp"
#include "actors/operations/operation_view.hpp"
#include "actors/records/location.hpp"
#include "backends/backup/disk_pieces.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/sha256.hpp"
#include "runtime/base/size.hpp"
#include "runtime/base/text.hpp"
#include "runtime/base/uuid.hpp"

#include <filesystem>
#include <sys/stat.h>

namespace troupe {
namespace {

/// An instance or custom volume, and what its backup does.
struct backup_source {
  repository_order order;
  std::string pool, volume, copy;           // volumes as steps name them
  std::vector<copied_machine> writers = {}; // the running instances that are held during the copy
  std::string entity, event_kind, event_entity, url;
};

std::string digests_directory(const job_run& run) { return backup_cache_of(run.with) + '/' + run.job.name + "/disks"; }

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
    out.order.of.origin = backup_origin(*spec);
    if (auto writer = TRY(find_copied(records, is))) out.writers.push_back(*writer);
    for (auto& [device, options] : expand(records, is).devices)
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
  out.order.of.origin = backup_origin(*volume);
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

saga saga_of_backup(const job_run& run, const backup_source& source) {
  auto head = run.head_in(source.order.of.project);
  saga plan{"backup.store", "Backing up to a repository", head};
  plan.entity = source.entity;
  plan.resources = {{source.event_kind == "instance" ? "instances" : "storage_volumes", {source.url}}};
  plan.may_cancel = true;
  plan.before = {{"volume.copy", {{"pool", source.pool}, {"from", source.volume}, {"volume", source.copy}}}};
  for (auto& writer : source.writers) {
    saga held;
    copy_at_rest(held, writer, plan.before.front());
    if (held.before.size() == 1) continue;
    plan.before.insert(plan.before.begin(), held.before.front());
    plan.before.push_back(held.before.back());
  }
  plan.before.push_back(typed_step<schema::RepositoryStep>("repository.store", [&](auto args) {
    args.setJob(run.job.name);
    args.setPool(source.pool);
    args.setFrom(source.copy);
  }));
  plan.commit.events.push_back(lifecycle_event(*head, source.event_kind, source.event_entity,
                                               source.event_kind + "-backup-stored", source.url,
                                               {{"job", run.job.name}}));
  plan.after.push_back({"volume.destroy", {{"pool", source.pool}, {"volume", source.copy}}});
  plan.input = std::make_shared<const repository_order>(source.order);
  return plan;
}

// An instance that is starting or stopping cannot be copied, but soon can.
outcome<backup_source> await_source(const job_run& run, const std::string& key, bool is_instance) {
  outcome<backup_source> source;
  TRY(run.context.await_records(std::chrono::minutes{1}, [&] {
    source = (is_instance ? source_of_instance : source_of_volume)(run.with.db.read(), key);
    return source || source.error().code != fault::wrong_state;
  }));
  return source;
}

outcome<void> back_up_one(job_run& run, const std::string& key, bool is_instance) {
  auto source = TRY(await_source(run, key, is_instance));
  auto& order = source.order;
  order.repository = repository_of(run);
  order.of.host = run.setting("host");
  order.of.job = run.job.name;
  order.digests = digests_directory(run) + '/' + sha256_hex(key);
  if (auto started = order.running ? start_bitmap(run, source) : outcome<void>{}; !started) {
    log().warn("The backup of {} reads its whole disk: {}", key, started.error().message);
    order.running.reset();
  }
  return run.perform(role::operations, begin_saga{saga_of_backup(run, source)});
}

/// What this run has stored before a restart, by entity: when each backup began.
std::map<std::string, int64_t> stored_before_restart(const job_run& run) {
  std::map<std::string, int64_t> out;
  for (auto& child : children_of_job(run.context))
    child.read([&](schema::Operation::Reader op) {
      if (op.getState() == schema::Operation::State::SUCCEEDED) out[op.getEntity()] = op.getCreatedAt();
    });
  return out;
}

/// Whether the name may have gone to another instance or volume since that time, which takes an operation on it.
bool has_changed_since(const snapshot& records, const std::string& entity, int64_t time) {
  return std::ranges::any_of(operations_of(records, entity), [&](const std::string& id) {
    return load<schema::Operation>(records, table::operations, id).value_or(operation_record{}).read([&](auto op) {
      return op.getUpdatedAt() > time &&
             !has_word("backup.store instance.start instance.stop instance.exec", view(op.getKind()));
    });
  });
}

/// An instance or volume as the run has selected it.
struct selected_item {
  table where;
  std::string key, origin = {};

  std::string origin_at(const snapshot& records, const std::string& at) const {
    auto bytes = records.get(where, at);
    if (!bytes) return {};
    if (where == table::custom_volumes) return backup_origin(volume_record::from_bytes(*bytes));
    return std::to_string(spec_record::from_bytes(*bytes).read([](auto s) { return s.getId(); }));
  }

  /// Follows a rename. The key of one that was deleted stays.
  std::string current_key(const snapshot& records) const {
    if (origin_at(records, key) == origin) return key;
    for (auto& other : keys_of(records, where))
      if (origin_at(records, other) == origin) return other;
    return key;
  }
};

std::vector<selected_item> selected_items(const snapshot& records, const backup_selection& selected) {
  std::vector<selected_item> out;
  for (auto where : {table::instances, table::custom_volumes})
    for (auto& key : where == table::instances ? selected.instances : selected.volumes) out.push_back({where, key});
  for (auto& one : out) one.origin = one.origin_at(records, one.key);
  return out;
}

/// Returns how many are stored.
size_t store_selected(job_run& run, const job_step& step, const std::vector<selected_item>& selected) {
  auto earlier = stored_before_restart(run);
  size_t number = 0, stored = 0;
  auto store_one = [&](const selected_item& item) {
    bool is_instance = item.where == table::instances;
    auto key = item.current_key(run.with.db.read()), title = (is_instance ? "Instance " : "Storage volume ") + key;
    run.show(title + " (" + std::to_string(++number) + " of " + std::to_string(selected.size()) + ')');
    auto before = earlier.find((is_instance ? "instance/" : "storage-volume/") + key);
    bool is_stored = before != earlier.end() && !has_changed_since(run.with.db.read(), before->first, before->second);
    auto done = is_stored ? outcome<void>{} : back_up_one(run, key, is_instance);
    stored += done ? 1 : 0;
    // One that has moved to another member meanwhile is a failure, because that member's run may have missed it too.
    if (auto records = run.with.db.read(); records.get(item.where, item.current_key(records))) run.note(title, done);
  };
  std::vector<job_task> tasks;
  tasks.reserve(selected.size());
  for (auto& one : selected) tasks.push_back({std::bind_front(store_one, one)});
  run.for_each(step, "backups", tasks);
  return stored;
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

} // namespace

bool stores_configuration(const job_run& run) {
  auto records = run.with.db.read();
  if (!is_true(run.setting("configuration"))) return false;
  for (auto& member : all_members(records))
    if (member.online && !member.is_witness) return member.id == own_member(records);
  return true;
}

std::string backup_cache_of(const services& with) { return with.dir.path + "/backup-cache"; }

restic_repository repository_of(const job_run& run) {
  constexpr std::pair<const char*, const char*> variables[] = {{"repository", "RESTIC_REPOSITORY"},
                                                               {"password", "RESTIC_PASSWORD"},
                                                               {"s3.access_key", "AWS_ACCESS_KEY_ID"},
                                                               {"s3.secret_key", "AWS_SECRET_ACCESS_KEY"},
                                                               {"s3.region", "AWS_DEFAULT_REGION"}},
                                                proxies[] = {{"core.proxy_http", "HTTP_PROXY"},
                                                             {"core.proxy_https", "HTTPS_PROXY"},
                                                             {"core.proxy_ignore_hosts", "NO_PROXY"}};
  restic_repository out{.cache = backup_cache_of(run.with) + '/' + run.job.name + "/restic",
                        .certificate = run.setting("certificate")};
  mkdir(backup_cache_of(run.with).c_str(), 0700);
  for (auto [key, name] : variables)
    if (auto value = run.setting(key); !value.empty()) out.environment[name] = value;
  for (auto [key, name] : proxies)
    if (auto value = server_text(run.with.db.read(), key); !value.empty()) out.environment[name] = value;
  if (auto command = run.setting("sftp.command"); !command.empty()) {
    std::string quoted; // restic reads the option as a CSV field
    for (char c : command) quoted.append(c == '"' ? 2 : 1, c);
    out.options.push_back("--option=\"sftp.command=" + quoted + '"');
  }
  if (auto rate = parse_size(run.setting("limits.upload")).value_or(0); rate > 0)
    out.options.push_back("--limit-upload=" + std::to_string((rate + 1023) / 1024));
  return out;
}

outcome<void> run_backups(job_run& run) {
  auto selected = select_for_backup(run.with.db.read(), run.job);
  auto items = selected_items(run.with.db.read(), selected);
  bool with_configuration = stores_configuration(run);
  run.context.metadata["stored"] = "0";
  run.note("The selection", selected.completeness);
  if (items.empty() && !with_configuration) return run.result();
  const job_step open{"repository", "Open the repository"}, store{"store", "Store the instances and volumes"},
      configuration{"configuration", "Store the configuration"}, retention{"retention", "Remove old backups"};
  auto& job = run.context;
  job.plan(with_configuration ? std::vector{open, store, configuration, retention}
                              : std::vector{open, store, retention});
  TRY(job.step(open, [&] { return prepare_repository(run); }));
  TRY(job.blocking([&] { return keep_digests_of(run, selected); }));
  job.metadata["stored"] = std::to_string(store_selected(run, store, items));
  if (job.is_cancelled()) return run.result();
  if (with_configuration)
    run.note("The configuration", job.step(configuration, [&] { return store_configuration(run); }));
  run.note("The retention", job.step(retention, [&] { return remove_expired_backups(run); }));
  return run.result();
}

} // namespace troupe
