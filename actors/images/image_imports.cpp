#include "actors/images/image_imports.hpp"

#include "actors/images/image_change.hpp"
#include "actors/projects/instance_admission.hpp"
#include "actors/records/image_records.hpp"
#include "actors/records/names.hpp"
#include "actors/storage/disk_room.hpp"
#include "backends/image/disk_repack.hpp"
#include "messages/architecture_table.hpp"
#include "messages/far_time.hpp"
#include "messages/try.hpp"

#include <algorithm>
#include <sys/stat.h>

namespace troupe {
namespace {

const std::string& asking_project(const import_image& request) {
  return request.asked.empty() ? request.head->project : request.asked;
}

uint64_t bytes_of(const unique_fd& file) {
  struct stat info {};
  return file && fstat(file.get(), &info) == 0 ? static_cast<uint64_t>(info.st_size) : 0;
}

// The project's limit is checked as soon as the size is known, and again at the commit.
outcome<void> check_image_size(const services& with, const import_image& request, uint64_t bytes) {
  *request.size = bytes;
  TRY(admit_image(with.db.read(), request.head->project, bytes));
  return {};
}

void attach_import(saga& plan, const services& with, import_image request) {
  plan.admit = [project = request.head->project, size = request.size](const snapshot& now) {
    return admit_image(now, project, *size);
  };
  plan.input = std::make_shared<const import_image>(std::move(request));
  plan.owner = with.find(role::images);
}

// The server's description of an image overrides the image's own, as with LXD.
void take_found(schema::ImageSpec::Builder image, schema::ImageSpec::Reader found) {
  if (found.getProperties().size() > 0) image.setProperties(found.getProperties());
  if (architecture_named(view(found.getArchitecture()))) image.setArchitecture(found.getArchitecture());
  if (found.getExpiresAt() > 0) image.setExpiresAt(found.getExpiresAt());
  image.setUpdateSource(found.getUpdateSource());
  image.setAutoUpdate(found.getAutoUpdate());
  image.setCached(true);
}

message<schema::ImageSpec> make_spec(const import_image& request, const image_facts& facts, bool with_profiles) {
  return message<schema::ImageSpec>::make([&](schema::ImageSpec::Builder image) {
    facts.metadata.read([&](schema::ImageMetadata::Reader meta) {
      auto properties = to_map(meta.getProperties());
      for (auto& [key, value] : request.properties) properties.insert_or_assign(key, value);
      fill(image.initProperties(static_cast<unsigned>(properties.size())), properties);
      image.setArchitecture(std::string{canonical_architecture(view(meta.getArchitecture()))});
      image.setCreatedAt(time_of_seconds(meta.getCreationDate()));
      image.setExpiresAt(time_of_seconds(meta.getExpiryDate()));
    });
    image.setFingerprint(facts.fingerprint);
    image.setFilename(request.upload->filename);
    image.setSize(static_cast<int64_t>(facts.size));
    image.setType(facts.virtual_machine ? schema::InstanceType::VIRTUAL_MACHINE : schema::InstanceType::CONTAINER);
    image.setPublic(request.is_public);
    image.setUploadedAt(now_ns());
    image.setSplit(facts.split);
    auto profiles = with_profiles ? request.profiles : std::vector<std::string>{"default"};
    fill(image.initProfiles(static_cast<unsigned>(profiles.size())), profiles);
    if (request.found) request.found->read([&](auto found) { take_found(image, found.getSpec()); });
  });
}

step_done record_of_stored(const snapshot& records, const import_image& request, const image_facts& facts) {
  step_result result;
  auto& more = result.more;
  auto& project = request.head->project;
  auto key = in_project(project, facts.fingerprint);
  more.conditions.push_back(absent(table::images, key));
  bool named = !request.profiles.empty(), apart = has_own_image_profiles(records, asking_project(request));
  more.writes.push_back(put(table::images, key, make_spec(request, facts, named && !apart)));
  if (named && apart)
    more.writes.push_back(put_image_profiles(asking_project(request), facts.fingerprint, request.profiles));
  more.events.push_back(lifecycle_event(*request.head, "image", facts.fingerprint, "image-created",
                                        image_url(facts.fingerprint),
                                        {{"type", facts.virtual_machine ? "virtual-machine" : "container"}}));
  add_aliases(more, project, facts.fingerprint, request.aliases);
  result.metadata = {{"fingerprint", '"' + facts.fingerprint + '"'}, {"size", '"' + std::to_string(facts.size) + '"'}};
  return result;
}

progress_sink report_making(const services& with, const std::string& operation, const import_image& request) {
  return [operations = with.find(role::operations), operation, tell = request.tell](uint64_t done, uint64_t total) {
    auto progress = tell(done, total);
    post(operations, progress.of(operation));
  };
}

progress_sink report_to(const services& with, const std::string& operation) {
  return [operations = with.find(role::operations), operation, last = uint64_t{101}](uint64_t done,
                                                                                     uint64_t total) mutable {
    auto percent = total ? done * 100 / total : 0;
    if (percent == std::exchange(last, percent)) return;
    post(operations, operation_progress{operation, "", "", "bytes", done, total});
  };
}

outcome<image_facts> inspect_upload(image_store& files, const std::string& spool, const import_image& request,
                                    const progress_sink& progress, const cancel_token* stop) {
  auto& upload = *request.upload;
  // A qcow2 disk is not converted, which would hide that it refers to other files. It is validated like any image.
  if (!request.disk_format.empty() && request.disk_format != "qcow2") {
    if (!upload.rootfs)
      return fail(fault::invalid,
                  "A disk that needs conversion must be uploaded as a separate file, not inside the metadata tarball");
    auto disk = repack_disk(upload.rootfs, request.disk_format, spool, progress, stop);
    if (!disk) return tl::unexpected{disk.error()};
    upload.rootfs = std::move(*disk);
    upload.fingerprint.clear();
  }
  return files.inspect(upload, progress, stop);
}

} // namespace

outcome<std::shared_ptr<saga>> plan_image_import(const services& with, const import_image& request) {
  const bool is_converted = !request.disk_format.empty() && request.disk_format != "qcow2"; // which changes its size
  const auto bytes = is_converted || request.make
                         ? std::max<uint64_t>(1, *request.size)
                         : bytes_of(request.upload->metadata) + bytes_of(request.upload->rootfs);
  TRY(check_image_size(with, request, bytes));
  const auto records = with.db.read();
  TRY(check_new_aliases(records, request.head->project, request.aliases));
  TRY(check_profiles(records, find_project(records, asking_project(request)), request.profiles));
  for (const auto& [key, value] : request.properties) TRY(check_text("properties." + key, value));
  auto plan = image_saga(in_project_asked(request.head, request.asked), "image.import", "Downloading image",
                         request.found ? request.expected_fingerprint : "upload");
  plan->may_cancel = true;
  plan->before.push_back({"image.store", {}});
  attach_import(*plan, with, request);
  return plan;
}

outcome<std::shared_ptr<saga>> plan_image_publication(services& with, const publish_image& request) {
  import_image packed;
  auto plan = TRY(plan_publish(with, request, packed));
  TRY(check_new_aliases(with.db.read(), packed.head->project, packed.aliases));
  TRY(check_image_size(with, packed, 1));
  attach_import(*plan, with, std::move(packed));
  return plan;
}

bool image_file_steps::is_in_use(std::string_view fingerprint) const {
  return std::ranges::any_of(in_use_, [&](const auto& entry) { return entry.second == fingerprint; });
}

outcome<void> image_file_steps::check_new_image(const import_image& request, const image_facts& facts) const {
  if (!request.expected_fingerprint.empty() && request.expected_fingerprint != facts.fingerprint)
    return fail(fault::invalid, "The fingerprint is " + facts.fingerprint + ", not what the client expected");
  if (with_.db.read().get(table::images, in_project(request.head->project, facts.fingerprint)))
    return fail(fault::already_exists, "Image with same fingerprint already exists");
  TRY(check_image_size(with_, request, facts.size));
  if (is_in_use(facts.fingerprint))
    return fail(fault::already_exists, "An image with same fingerprint is being imported");
  return {};
}

outcome<step_done> image_file_steps::store(const step_act& act) {
  const auto request = input_of<import_image>(act);
  if (!request) return fail(fault::internal, "The uploaded file no longer exists");
  const auto operation = act.operation();
  const auto progress = request->make ? report_making(with_, operation, *request) : report_to(with_, operation);
  const auto inspect = [&with = with_, request, progress](cancel_token& stop) {
    return request->make ? request->make(progress, &stop)
                         : inspect_upload(with.image_files, with.dir.spool, *request, progress, &stop);
  };
  auto facts = TRY(work_.run(operation, act.head->project, threads_, inspect));
  TRY(check_new_image(*request, facts));

  in_use_.emplace(operation, facts.fingerprint);
  const auto kept =
      run_blocking(*with_.long_work, [&, &files = with_.image_files] { return files.keep(*request->upload, facts); });
  if (!kept) {
    release(operation);
    return tl::unexpected{kept.error()};
  }
  return record_of_stored(with_.db.read(), *request, facts);
}

outcome<void> image_file_steps::undo_store(const std::string& operation) {
  if (const auto own = in_use_.extract(operation)) return remove_unused({own.mapped()});
  // It has stored nothing, or did so before a restart of the daemon or of this actor.
  auto stored = TRY(run_blocking(with_.blocking, [&files = with_.image_files] { return files.list(); }));
  return remove_unused(std::move(stored));
}

outcome<void> image_file_steps::remove_unused(std::vector<std::string> fingerprints) {
  std::erase_if(fingerprints, [this](const std::string& image) {
    return is_in_use(image) || !projects_with_image(with_.db.read(), image).empty();
  });
  for (const auto& fingerprint : fingerprints) in_use_.emplace("removal/" + fingerprint, fingerprint);
  auto removed = run_blocking(with_.blocking, [&, &files = with_.image_files]() -> outcome<void> {
    for (const auto& fingerprint : fingerprints) TRY(files.forget(fingerprint));
    return {};
  });
  for (const auto& fingerprint : fingerprints) in_use_.erase("removal/" + fingerprint);
  return removed;
}

} // namespace troupe
