#include "actors/instances/host/instance_boot.hpp"

#include "actors/config/cloud_seed.hpp"
#include "actors/devices/host_device.hpp"
#include "actors/instances/host/delegated_volumes.hpp"
#include "actors/instances/host/nesting_root.hpp"
#include "actors/instances/host/volume_ids.hpp"
#include "actors/messaging/warnings.hpp"
#include "actors/records/cpu_model.hpp"
#include "actors/records/network_records.hpp"
#include "actors/records/project_homes.hpp"
#include "backends/image/image_store.hpp"
#include "backends/image/template_engine.hpp"
#include "backends/image/volume_metadata.hpp"
#include "backends/instance/id_maps.hpp"
#include "backends/instance/image_requirements.hpp"
#include "messages/preparation.capnp.h"
#include "runtime/base/uuid.hpp"

#include <sys/stat.h>

namespace troupe {
namespace {

bool applies_at(schema::ImageMetadata::Template::Reader row, std::string_view trigger) {
  for (auto when : row.getWhen())
    if (view(when) == trigger) return true;
  return false;
}

template_context context_of(schema::InstanceSpec::Reader spec, const expansion& effective, std::string_view trigger) {
  template_context context;
  context.trigger = trigger;
  context.instance = {{"name", text(spec.getName())},
                      {"type", std::string{word_of(spec.getType())}},
                      {"architecture", text(spec.getArchitecture())},
                      {"privileged", is_true(get(effective.config, "security.privileged")) ? "true" : "false"},
                      {"ephemeral", spec.getEphemeral() ? "true" : "false"}};
  context.config = effective.config;
  context.devices = effective.devices;
  return context;
}

struct rendered_file : boot_file {
  bool once = false; // its trigger is over with this boot
};

// `trigger` create or copy or rename is pending from the change that asked for it; start always applies.
outcome<std::vector<rendered_file>> render_templates(schema::InstanceSpec::Reader spec, const expansion& effective,
                                                     const root_mount& root) {
  std::vector<rendered_file> files;
  auto volume = TRY(volume_metadata::open(root));
  auto metadata = volume.read();
  if (!metadata) {
    if (metadata.error().code == fault::not_found) return files; // an empty instance has none
    return tl::unexpected{metadata.error()};
  }
  auto pending = std::string{get(effective.config, "volatile.apply_template")};
  return metadata->read([&](schema::ImageMetadata::Reader image) -> outcome<std::vector<rendered_file>> {
    for (auto entry : image.getTemplates()) {
      auto row = entry.getTemplate();
      auto trigger = !pending.empty() && applies_at(row, pending) ? pending : std::string{"start"};
      if (!applies_at(row, trigger)) continue;
      auto source = TRY(volume.read_template(text(row.getTemplate())));
      auto context = context_of(spec, effective, trigger);
      context.path = text(entry.getPath());
      context.properties = to_map(row.getProperties());
      auto content = render_template(source, context);
      if (!content)
        return fail(content.error().code, "Template " + text(row.getTemplate()) + ": " + content.error().message);
      files.push_back({{text(entry.getPath()), std::move(*content), row.getCreateOnly()}, trigger != "start"});
    }
    return files;
  });
}

// What cloud-init reads from the config drive of a virtual machine (its data source NoCloud).
std::map<std::string, std::string> seed_of(schema::InstanceSpec::Reader spec, const config_map& config) {
  std::map<std::string, std::string> files;
  files["meta-data"] = "instance-id: " + std::string{get(config, "volatile.cloud-init.instance-id")} +
                       "\nlocal-hostname: " + text(spec.getName()) + "\n" + std::string{get(config, "user.meta-data")};
  for (std::string part : {"user-data", "vendor-data"}) {
    auto data = seed_part(config, part);
    files[part] = data.empty() ? "#cloud-config\n{}\n" : data;
  }
  if (auto network = seed_part(config, "network-config"); !network.empty()) files["network-config"] = network;
  return files;
}

// What the agent does before others look; nobody else could bring files into a machine.
std::string preparation_of(const expansion& effective, const std::vector<rendered_file>& files) {
  auto made = message<schema::Preparation>::make([&](schema::Preparation::Builder p) {
    p.setId(make_uuid_v4());
    auto list = p.initFiles(static_cast<unsigned>(files.size()));
    for (unsigned i = 0; i < list.size(); ++i) {
      list[i].setPath(files[i].path);
      list[i].setContent(
          kj::arrayPtr(reinterpret_cast<const kj::byte*>(files[i].content.data()), files[i].content.size()));
      list[i].setCreateOnly(files[i].create_only);
      list[i].setOnce(files[i].once);
    }
    if (!is_true(get(effective.config, "agent.nic_config"))) return;
    auto nics = nics_of(effective);
    auto cards = p.initCards(static_cast<unsigned>(nics.size()));
    for (unsigned i = 0; i < cards.size(); ++i) {
      cards[i].setHwaddr(nics[i].hwaddr);
      cards[i].setName(nics[i].name);
      cards[i].setMtu(nics[i].mtu);
    }
  });
  return std::string{made.bytes()};
}

// What templates and the config drive see.
expansion told_expansion(services& with, schema::InstanceSpec::Reader spec, const expansion& effective) {
  auto told = with_ssh_keys(effective.config);
  auto project = text(spec.getProject()), url = "/1.0/instances/" + text(spec.getName());
  if (told.refused.empty())
    resolve_warning(with, warnings::no_ssh_keys, project, url);
  else
    raise_warning(with, warnings::no_ssh_keys, project, url, told.refused);
  return {std::move(told.keys), effective.devices};
}

// Without one of them it would run without the rules that stand there.
outcome<void> check_profiles(const snapshot& records, schema::InstanceSpec::Reader spec) {
  auto home = home_of(records, view(spec.getProject()), feature::profiles);
  for (auto profile : spec.getProfiles())
    if (!records.get(table::profiles, in_project(home, view(profile))))
      return fail(fault::not_found, "Profile \"" + text(profile) + "\" of the instance does not exist");
  return {};
}

} // namespace

outcome<planned_boot> make_boot_plan(services& with, const spec_record& spec, root_mount root) {
  auto records = with.db.read();
  return spec.read([&](schema::InstanceSpec::Reader s) -> outcome<planned_boot> {
    TRY(check_profiles(records, s));
    host_change boot{.type = s.getType(), .to = expand(records, s)};
    auto& effective = boot.to;
    bool vm = boot.is_vm();
    // The QEMU driver checks those of a VM, because it decides whether Secure Boot is used.
    if (!vm) TRY(check_container_requirements(effective.config, host_has_cgroup_v1()));
    TRY(prepare_nesting_root(with, s, effective.config, root));
    auto told = told_expansion(with, s, effective);
    auto files = TRY(render_templates(s, told, root));
    effective = with_ports(records, std::move(effective));
    boot_plan plan;
    for (auto& [name, device] : effective.devices)
      TRY(device_type_of(device).probe({with, boot, effective, name}, plan));
    plan.key = instance_key(view(s.getProject()), view(s.getName()));
    plan.name = text(s.getName());
    plan.architecture = text(s.getArchitecture());
    if (!is_true(get(effective.config, "security.privileged"))) plan.ids = {s.getIdmapBase(), s.getIdmapSize()};
    plan.config = effective.config;
    if (auto own = id_exceptions(with.ids, plan.ids, plan.config); !vm && !own.empty()) plan.config["raw.idmap"] = own;
    auto user = TRY(volume_user_of(with, plan.key, boot.type, plan.ids, plan.config));
    if (!vm) TRY(prepare_root_ids(with, user, plan.config, root));
    boot.places = disk_places_of(records, view(s.getProject()));
    boot.places.volumes.root = root;
    TRY(lend_disks(with, boot.places.home, effective.devices, boot.places.volumes, &user));
    plan.root = std::move(root);
    if (!vm) plan.files.assign(files.begin(), files.end());
    plan.log_dir = with.dir.logs + "/" + plan.key;
    if (mkdir(plan.log_dir.c_str(), 0700) != 0 && errno != EEXIST)
      return fail_errno(errno, "Cannot create the log directory");
    for (auto& [name, device] : effective.devices)
      TRY(device_type_of(device).add_to({with, boot, effective, name}, plan));
    if (!vm) TRY(delegate_volumes(with, s, effective.devices, plan));
    // A disk is mounted after the disk that contains its path.
    std::sort(plan.mounts.begin(), plan.mounts.end(), [](auto& a, auto& b) { return a.path < b.path; });
    if (vm) {
      plan.uuid = get(effective.config, "volatile.uuid");
      if (is_true(get(effective.config, "migration.stateful"))) plan.cpu_features = TRY(cpu_features_here(records));
      plan.seed = seed_of(s, told.config);
      plan.seed["preparation"] = preparation_of(effective, files);
    }
    return planned_boot{std::move(plan), std::move(effective), std::move(boot.places.volumes)};
  });
}

} // namespace troupe
