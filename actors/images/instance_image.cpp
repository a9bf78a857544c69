#include "actors/images/instance_image.hpp"

#include "actors/config/config_keys.hpp"
#include "actors/images/images.hpp"
#include "actors/records/architecture.hpp"
#include "actors/records/image_records.hpp"
#include "actors/records/project_homes.hpp"
#include "backends/instance/qemu/architectures.hpp"
#include "messages/architecture_table.hpp"

#include <sys/utsname.h>

namespace troupe {
namespace {

using image_record = message<schema::ImageSpec>;

outcome<image_record> find_ours(const snapshot& records, const std::string& home, std::string_view name) {
  auto fingerprint = full_fingerprint(records, home, name);
  if (!fingerprint) return tl::unexpected{fingerprint.error()};
  return *load<schema::ImageSpec>(records, table::images, in_project(home, *fingerprint));
}

outcome<image_record> find_ours(const snapshot& records, const std::string& home,
                                schema::InstanceSource::Reader source) {
  if (source.getProtocol().size() && view(source.getProtocol()) != "lxd")
    return fail(fault::invalid, "The image server is missing from the request");
  if (source.getAlias().size()) {
    auto key = in_project(home, view(source.getAlias()));
    if (auto alias = load<schema::ImageAliasEntry>(records, table::aliases, key))
      return alias->read([&](auto a) { return find_ours(records, home, view(a.getTarget())); });
  }
  auto wanted = view(source.getFingerprint().size() ? source.getFingerprint() : source.getAlias());
  if (wanted.empty()) return fail(fault::invalid, "The image must be given by alias or fingerprint");
  return find_ours(records, home, wanted);
}

// As it is here, or else as its server has described it.
outcome<image_record> find_answered(const snapshot& records, const std::string& home, const image_place& place) {
  auto answer = answer_at(records, answer_key(place));
  if (!answer)
    return fail(fault::busy,
                "The answer of image server " + shown_web_url(place.server) + " is no longer cached; try again");
  return answer->read([&](schema::FoundImage::Reader found) {
    auto here =
        load<schema::ImageSpec>(records, table::images, in_project(home, view(found.getSpec().getFingerprint())));
    return here ? *here : image_record::make([&](schema::ImageSpec::Builder out) {
      out.setFingerprint(found.getSpec().getFingerprint());
      out.setType(found.getSpec().getType());
      out.setArchitecture(found.getSpec().getArchitecture());
      out.setProperties(found.getSpec().getProperties());
    });
  });
}

// The source of a copy is "c1" or "c1/snap0", which is the rest of its key.
std::string architecture_of_original(const snapshot& records, const std::string& project,
                                     schema::InstanceSource::Reader source) {
  auto key = in_project(source.getProject().size() ? view(source.getProject()) : project, view(source.getSource()));
  auto of = [](auto record) { return text(record.getArchitecture()); };
  if (auto taken = load<schema::SnapshotSpec>(records, table::snapshots, key)) return taken->read(of);
  auto spec = load<schema::InstanceSpec>(records, table::instances, key);
  return spec ? spec->read(of) : "";
}

// Where an update looks for a newer image: a registry, or an alias of this server.
void add_origin(config_map& to, const std::optional<image_place>& named, schema::ImageSpec::Reader image,
                std::string_view alias) {
  std::erase_if(to, [](auto& entry) {
    return has_word("image.oci.server image.oci.reference image.oci.certificate", entry.first);
  });
  auto from = named ? *named : place_of(image);
  if (!named && !alias.empty())
    to.emplace("image.oci.reference", alias);
  else if (from.protocol == "oci")
    to.insert({{"image.oci.server", from.server},
               {"image.oci.reference", from.what.name},
               {"image.oci.certificate", from.by.certificate}});
  std::erase_if(to, [](auto& entry) { return entry.second.empty(); });
}

const char* emulation_hint(std::string_view architecture, schema::InstanceType type) {
  bool can_emulate =
      type == schema::InstanceType::VIRTUAL_MACHINE && qemu::find_architecture(canonical_architecture(architecture));
  return can_emulate ? "; set boot.emulation=true to emulate it" : "";
}

} // namespace

std::string host_architecture() {
  utsname host{};
  uname(&host);
  return host.machine;
}

outcome<std::string> runnable_architecture(std::string_view name, schema::InstanceType type, bool emulated) {
  auto host = host_architecture();
  std::string wanted{canonical_architecture(name)};
  bool container = type == schema::InstanceType::CONTAINER;
  if (container ? runs_containers_of(host, wanted) : wanted == host || (emulated && qemu::find_architecture(wanted)))
    return wanted;
  return fail(fault::invalid, "Architecture \"" + wanted.substr(0, 100) + "\" does not run on this host (" + host +
                                  (container ? ")" : ") in a VM") + emulation_hint(wanted, type));
}

outcome<std::string> choose_architecture(const snapshot& records, const std::string& project,
                                         schema::CreateInstance::Reader post, schema::InstanceType type,
                                         const chosen_image& image, bool emulated) {
  auto sent = view(post.getArchitecture());
  auto requested = names_architecture(sent) ? runnable_architecture(sent, type, emulated) : host_architecture();
  auto of_source = view(post.getSource().getType()) == "copy"
                       ? architecture_of_original(records, project, post.getSource())
                       : image.architecture;
  return !requested || !names_architecture(of_source) ? requested : runnable_architecture(of_source, type, emulated);
}

// What a new virtual machine's root disk has at least where nothing is set, as LXD's.
constexpr std::string_view machine_disk = "10GiB";

saga_step make_volume_step(schema::InstanceType type, const std::string& pool, const std::string& volume,
                           const std::string& fingerprint, const std::string& size) {
  config_map args{{"pool", pool}, {"volume", volume}, {"size", size}};
  if (size.empty() && type == schema::InstanceType::VIRTUAL_MACHINE) {
    args["size"] = machine_disk;
    args["at_least"] = "true";
  }
  if (fingerprint.empty()) return {"volume.create", std::move(args)};
  args.emplace("image", fingerprint);
  return {"volume.clone", std::move(args)};
}

outcome<chosen_image> choose_image(const snapshot& records, const std::string& project,
                                   schema::InstanceSource::Reader source, schema::InstanceType type, bool emulated) {
  auto home = home_of(records, project, feature::images);
  auto elsewhere = place_of(records, project, source, type);
  auto image = elsewhere ? find_answered(records, home, *elsewhere) : find_ours(records, home, source);
  if (!image) return tl::unexpected{image.error()};
  return image->read([&](schema::ImageSpec::Reader i) -> outcome<chosen_image> {
    if (i.getType() != type)
      return fail(fault::invalid, "The image is for a " + std::string{word_of(i.getType())} + ", not for a " +
                                      std::string{word_of(type)});
    auto architecture = runnable_architecture(view(i.getArchitecture()), type, emulated);
    if (!architecture)
      return fail(fault::invalid, "The image is for another architecture (" +
                                      std::string{canonical_architecture(view(i.getArchitecture()))} + ")" +
                                      emulation_hint(view(i.getArchitecture()), type));
    chosen_image chosen{text(i.getFingerprint()), {}, profiles_of_image(records, project, i), {}, *architecture};
    for (auto& [key, value] : to_map(i.getProperties()))
      if (auto name = "image." + key; find_instance_key(name)) chosen.properties.emplace(name, value);
    if (get(chosen.properties, "image.type") == "oci")
      add_origin(chosen.properties, elsewhere, i, view(source.getAlias()));
    if (elsewhere) chosen.fetch = fetch_step(records, home, answer_key(*elsewhere));
    return chosen;
  });
}

std::optional<find_remote_image> question_about(const snapshot& records, const std::shared_ptr<const header>& head,
                                                schema::InstanceSource::Reader source, schema::InstanceType type) {
  auto place = place_of(records, head->project, source, type);
  if (!place) return std::nullopt;
  return find_remote_image{head, std::move(*place)};
}

} // namespace troupe
