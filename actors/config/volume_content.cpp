#include "actors/config/volume_content.hpp"
#include "actors/records/volume_records.hpp"

#include "actors/records/expander.hpp"
#include "actors/records/instance_lifecycle.hpp"
#include "actors/records/mention_index.hpp"
#include "actors/records/names.hpp"
#include "messages/rights.hpp"
#include "runtime/base/size.hpp"

#include <algorithm>

namespace troupe {
namespace {

constexpr std::string_view contents[] = {"filesystem", "block", "iso"};

} // namespace

outcome<std::string> content_named(std::string_view word) {
  if (word.empty()) return std::string{contents[0]};
  if (std::find(std::begin(contents), std::end(contents), word) != std::end(contents)) return std::string{word};
  return fail(fault::invalid, "Unknown content type \"" + std::string{word} + '"');
}

outcome<void> settle_size(std::string_view content, std::string_view before, config_map& config) {
  if (!is_disk(content)) return {};
  auto size = config.try_emplace("size", before.empty() ? usual_disk_size : before).first->second;
  if (content == "iso" && !before.empty() && size != before)
    return fail(fault::invalid, "The size of an ISO volume cannot be changed");
  if (parse_size(size).value_or(0) == 0) return fail(fault::invalid, "A block volume needs a \"size\" above 0");
  return {};
}

std::vector<std::pair<std::string, std::string>> running_users(const snapshot& records, const volume_place& of) {
  expander expand{records};
  std::vector<std::pair<std::string, std::string>> out;
  auto visit = [&](std::string_view key, std::string_view bytes) {
    auto status = load<schema::InstanceStatus>(records, table::statuses, key);
    if (!status || status->read([](auto s) { return s.getState() == instance_state::STOPPED; })) return true;
    message<schema::InstanceSpec>::from_bytes(bytes).read([&](schema::InstanceSpec::Reader spec) {
      auto devices = expand(spec).devices;
      if (std::any_of(devices.begin(), devices.end(),
                      [&](auto& each) { return is_disk_of(records, view(spec.getProject()), each.second, of); }))
        out.emplace_back(text(spec.getProject()), text(spec.getName()));
    });
    return true;
  };
  scan_possible_users(records, table::instances, {table::custom_volumes, of.key()}, visit);
  return out;
}

namespace {

error no_such_volume(const std::string& device, std::string_view pool, std::string_view volume) {
  return {fault::invalid, "Device \"" + device + "\": the pool \"" + std::string{pool} + "\" has no volume \"" +
                              std::string{volume} + '"'};
}

} // namespace

outcome<void> check_seen_volumes(const principal& who, std::string_view project, const device_map& before,
                                 const device_map& after) {
  for (auto& [name, device] : after) {
    if (!is_custom_disk(device)) continue;
    auto pool = get(device, "pool"), source = get(device, "source");
    // Another path in the same volume counts as new.
    auto is_it = [&](auto& had) {
      return is_custom_disk(had.second) && get(had.second, "pool") == pool && get(had.second, "source") == source;
    };
    if (std::any_of(before.begin(), before.end(), is_it)) continue;
    auto volume = volume_of_disk(std::string{project}, device);
    if (!who.may("can_view", volume_entity(volume.project, volume)))
      return tl::unexpected{no_such_volume(name, pool, volume.name)};
  }
  return {};
}

outcome<void> check_volume_of(const snapshot& from, const project_facts& in, schema::InstanceType type,
                              const std::string& name, const config_map& device) {
  if (!is_custom_disk(device)) return {};
  auto whose = "Device \"" + name + "\": ";
  auto where = volume_of_disk(in.home_of(feature::volumes), device);
  auto volume = find_volume(from, where);
  if (!volume) return tl::unexpected{no_such_volume(name, where.pool, where.name)};
  if (auto free = check_not_server_volume(*volume); !free) return fail(fault::invalid, whose + free.error().message);
  auto content = content_of(*volume);
  bool has_path = !get(device, "path").empty();
  if (is_disk(content) && type == schema::InstanceType::CONTAINER)
    return fail(fault::invalid, whose + "a volume of content type " + content + " is a disk for virtual machines");
  if (is_disk(content) && has_path)
    return fail(fault::invalid, whose + "a volume of content type " + content + " is a disk, which has no \"path\"");
  if (!is_disk(content) && !has_path)
    return fail(fault::invalid, whose + "\"path\" is required for a file system volume");
  return {};
}

} // namespace troupe
