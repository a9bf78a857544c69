#include "actors/images/image_publish.hpp"

#include "actors/config/compression_choice.hpp"
#include "actors/images/image_change.hpp"
#include "actors/projects/instance_admission.hpp"
#include "actors/records/instance_lifecycle.hpp"
#include "actors/records/instance_records.hpp"
#include "actors/records/location.hpp"
#include "actors/records/names.hpp"
#include "actors/storage/disk_room.hpp"
#include "actors/storage/pools.hpp"
#include "actors/storage/writable_disks.hpp"
#include "backends/image/archives.hpp"
#include "backends/image/bounded_yaml.hpp"
#include "backends/image/image_files.hpp"
#include "backends/image/volume_metadata.hpp"
#include "messages/far_time.hpp"
#include "messages/may_read.hpp"
#include "messages/time.hpp"
#include "messages/try.hpp"
#include "runtime/base/sha256.hpp"
#include "runtime/base/uuid.hpp"

#include <algorithm>
#include <nlohmann/json.hpp>
#include <sys/stat.h>

namespace troupe {
namespace {

// What is copied: the instance's own volume or a snapshot's.
struct origin {
  std::string pool, volume, architecture;
  bool machine = false;
  expansion settings = {}; // of the instance as it is now
};

outcome<origin> origin_of(const snapshot& records, const publish_image& request) {
  auto key = in_project(request.project, request.instance);
  auto spec = load<schema::InstanceSpec>(records, table::instances, key);
  entity thing{"instance", request.project, request.instance};
  if (!spec || !request.head->who.may("can_view", thing)) return fail(fault::not_found, "Instance not found");
  if (!may_read(request.head->who, thing)) return fail(fault::forbidden, "not authorized");
  if (auto here = check_not_elsewhere(records, key); !here) return tl::unexpected{here.error()};
  origin found = spec->read([&](schema::InstanceSpec::Reader s) {
    return origin{text(s.getPool()), volume_word(s.getType(), instance_key(request.project, request.instance)),
                  text(s.getArchitecture()), s.getType() == schema::InstanceType::VIRTUAL_MACHINE};
  });
  found.settings = spec->read([&](schema::InstanceSpec::Reader s) { return expand(records, s); });
  if (!request.snapshot.empty()) {
    auto taken = load<schema::SnapshotSpec>(records, table::snapshots, in_project(key, request.snapshot));
    if (!taken) return fail(fault::not_found, "Snapshot not found");
    found.pool = taken->read([](auto s) { return text(s.getPool()); });
    found.volume = volume_of(*taken);
    return found;
  }
  auto status = load<schema::InstanceStatus>(records, table::statuses, key).value_or(status_record{});
  auto now = status.read([](auto s) { return s.getState(); });
  if (now != instance_state::STOPPED && now != instance_state::ERROR)
    return fail(fault::wrong_state, "The instance must be stopped to be published");
  return found;
}

outcome<void> check_request(const snapshot& records, const publish_image& request) {
  if (request.properties)
    for (auto& [key, value] : *request.properties)
      if (auto good = check_text("properties." + key, value); !good) return good;
  if (auto good = check_text("filename", request.filename); !good) return good;
  return check_profiles(records, find_project(records, request.project), request.profiles);
}

nlohmann::json templates_of(schema::ImageMetadata::Reader from) {
  auto out = nlohmann::json::object();
  for (auto entry : from.getTemplates()) {
    auto row = entry.getTemplate();
    nlohmann::json one{{"when", to_vector(row.getWhen())},
                       {"create_only", row.getCreateOnly()},
                       {"template", text(row.getTemplate())},
                       {"properties", to_map(row.getProperties())}};
    out[text(entry.getPath())] = std::move(one);
  }
  return out;
}

// That of the volume, with what the request says instead; an empty instance has none of its own.
outcome<std::string> metadata_of(const root_mount& volume, const publish_image& request,
                                 const std::string& architecture) {
  auto opened = volume_metadata::open(volume);
  if (!opened) return tl::unexpected{opened.error()};
  auto before = opened->read();
  if (!before && before.error().code != fault::not_found) return tl::unexpected{before.error()};
  nlohmann::json out{{"architecture", architecture}, {"creation_date", now_seconds()}};
  if (before)
    before->read([&](schema::ImageMetadata::Reader from) {
      out["properties"] = to_map(from.getProperties());
      out["templates"] = templates_of(from);
    });
  if (request.properties) { // an application cannot start without those of its program
    auto kept = out.value("properties", config_map{});
    std::erase_if(kept, [](auto& entry) {
      return !entry.first.starts_with("oci.") && (entry.first != "type" || entry.second != "oci");
    });
    for (const auto& [key, value] : *request.properties) kept.insert_or_assign(key, value);
    out["properties"] = kept;
  }
  if (request.expires_at > 0) out["expiry_date"] = seconds_of_time(request.expires_at);
  return yaml_of_json(out);
}

// Nobody knows beforehand how large it will be: the packing ends when it is larger than the project has room for.
outcome<uint64_t> pack_within(uint64_t room, std::vector<archive_part> parts, const compression& how,
                              const unique_fd& file, sha256_sum& sum, const progress_sink& progress,
                              cancel_token* stop) {
  bool full = false;
  auto watched = [&](uint64_t done, uint64_t total) {
    struct stat info {};
    full = full || (fstat(file.get(), &info) == 0 && static_cast<uint64_t>(info.st_size) > room);
    if (full) return stop->cancel();
    progress(done, total);
  };
  auto packed = pack_archive(std::move(parts), how, file, watched, stop, &sum);
  if (full) return fail(fault::forbidden, "The image would exceed the project's disk limit (limits.disk)");
  return packed;
}

outcome<image_facts> pack_image(services& with, const publish_image& request, const origin& from,
                                const std::string& compressed, image_upload& into, const progress_sink& progress,
                                cancel_token* stop) {
  auto driver = await_driver(with, from.pool);
  if (!driver) return tl::unexpected{driver.error()};
  TRY((*driver)->check_exportable(volume_named(from.volume)));
  auto root = (*driver)->use(volume_named(from.volume));
  if (!root) return tl::unexpected{root.error()};
  auto yaml = metadata_of(*root, request, from.architecture);
  if (!yaml) return tl::unexpected{yaml.error()};
  auto metadata = parse_metadata(*yaml);
  if (!metadata) return tl::unexpected{metadata.error()};
  auto how = parse_compression(compressed);
  auto file = unnamed_file(with.dir.spool);
  if (!how) return tl::unexpected{how.error()};
  if (!file) return tl::unexpected{file.error()};
  std::vector<archive_part> parts(2);
  parts[0].name = "metadata.yaml";
  parts[0].content = std::move(*yaml);
  if (from.machine) {
    auto disk = pack_disk(*root, with.dir.spool, progress, stop);
    if (!disk) return tl::unexpected{disk.error()};
    parts.emplace_back().name = "rootfs.img";
    parts.back().file = std::move(*disk);
  }
  parts[1].volume = std::move(*root);
  auto room = room_for_image(with.db.read(), request.head->project);
  sha256_sum sum;
  auto size = TRY(pack_within(room, std::move(parts), *how, *file, sum, progress, stop));
  into.metadata = std::move(*file);
  return image_facts{sum.hex(), size, false, from.machine, std::move(*metadata)};
}

} // namespace

outcome<publish_image> publication_of(schema::ImagesPost::Reader post, std::shared_ptr<const header> head,
                                      std::string project) {
  static constexpr std::string_view instances[] = {"instance", "container", "virtual-machine", "snapshot"};
  auto type = view(post.getSource().getType());
  if (std::find(std::begin(instances), std::end(instances), type) == std::end(instances))
    return fail(fault::invalid, "Unknown source type of an image: \"" + std::string{type} + '"');
  if (post.getAutoUpdate())
    return fail(fault::invalid, "An image published from an instance has no source server to update it from");
  auto source = text(post.getSource().getName());
  auto slash = source.find('/');
  publish_image out{std::move(head), std::move(project), source.substr(0, slash)};
  if (slash != source.npos) out.snapshot = source.substr(slash + 1);
  if (out.instance.empty()) return fail(fault::invalid, "The name of the instance to publish is missing");
  if ((type == "snapshot") != !out.snapshot.empty())
    return fail(fault::invalid, type == "snapshot" ? "The source is not a snapshot" : "The source is a snapshot");
  if (post.hasProperties()) out.properties = to_map(post.getProperties());
  out.is_public = post.getPublic();
  out.expires_at = post.getExpiresAt();
  out.filename = text(post.getFilename());
  out.compression = text(post.getCompressionAlgorithm());
  out.profiles = to_vector(post.getProfiles());
  for (auto alias : post.getAliases()) out.aliases.push_back({text(alias.getName()), text(alias.getDescription())});
  return out;
}

outcome<std::shared_ptr<saga>> plan_publish(services& with, const publish_image& request, import_image& into) {
  auto records = with.db.read();
  if (auto good = check_request(records, request); !good) return tl::unexpected{good.error()};
  auto from = origin_of(records, request);
  if (!from) return tl::unexpected{from.error()};
  auto chosen = chosen_compression(records, request.project, "images.compression_algorithm", request.compression);
  if (!chosen) return tl::unexpected{chosen.error()};
  // A disk is read by a user who must be let in first: no snapshot, which is read-only. No instance has a dot.
  auto copy = (from->machine ? "virtual-machines/published." : "snapshots/") + make_uuid_v4();
  auto plan = std::make_shared<saga>();
  plan->kind = "image.publish";
  plan->description = "Publishing instance";
  plan->head = in_project_asked(request.head, request.project);
  plan->entity = "instance/" + in_project(request.project, request.instance);
  plan->resources = {{"instances", {url_of_in("instances", request.project, request.instance)}}};
  plan->may_cancel = true;
  plan->before = {{"volume.copy", {{"pool", from->pool}, {"from", from->volume}, {"volume", copy}}},
                  {"image.store", {}}};
  plan->after = {{"volume.destroy", {{"pool", from->pool}, {"volume", copy}}}};
  note_omitted_disks(*plan, from->settings, "image");

  into.head = request.head;
  into.asked = request.project;
  into.upload = std::make_shared<image_upload>();
  into.upload->filename = request.filename;
  into.is_public = request.is_public;
  into.profiles = request.profiles;
  into.aliases = request.aliases;
  from->volume = copy;
  into.make = [&with, request, from = *from, chosen = *chosen, files = into.upload](const progress_sink& progress,
                                                                                    cancel_token* stop) {
    return pack_image(with, request, from, chosen, *files, progress, stop);
  };
  return plan;
}

} // namespace troupe
