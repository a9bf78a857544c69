#include "backends/storage/storage_driver.hpp"

#include "backends/storage/pool_config.hpp"
#include "backends/storage/storage_drivers.hpp"
#include "backends/storage/volume_labels.hpp"
#include "messages/try.hpp"

#include <algorithm>

namespace troupe {

outcome<config_map> storage_driver::judge_change(const config_map& now, config_map wanted) const {
  if (wanted.contains("size"))
    return fail(fault::unsupported, "A storage pool of type " + std::string{traits().name} +
                                        " has no size of its own: it can fill the file system that contains " +
                                        std::string{get(now, "source")});
  return check_pool_change(traits().name, now, std::move(wanted));
}

outcome<config_map> storage_driver::recognise(config_map) {
  return fail(fault::unsupported,
              "Storage pools of type " + std::string{traits().name} + " cannot be recovered without the database");
}

outcome<void> storage_driver::fill_volume(const volume_id& id, const volume_filler& fill,
                                          const volume_request& request) {
  auto volume = TRY(begin_volume(id, request));
  if (!volume) return {};
  TRY(fill(*volume));
  return volume->publish();
}

outcome<void> storage_driver::replace_volume(const volume_id& id, const volume_id& by) {
  TRY(destroy_volume({id.kind, id.name}));
  return rename_volume(by, id);
}

volume_labels storage_driver::labels() const { return volume_labels{""}; }

outcome<void> storage_driver::adapt(const config_map&) { return {}; }
outcome<void> storage_driver::grow(const config_map&) { return {}; }

outcome<root_mount> storage_driver::use_copy(const volume_id&) {
  return fail(fault::unsupported, "The storage driver " + std::string{traits().name} + " does not support snapshots");
}

outcome<void> storage_driver::limit_volume(const volume_id&, uint64_t) {
  return fail(fault::unsupported,
              "The storage driver " + std::string{traits().name} + " cannot limit the size of a volume");
}

const storage_driver_row* find_storage_driver(std::string_view name) {
  auto all = storage_drivers();
  auto row = std::find_if(all.begin(), all.end(), [name](auto& each) { return each.traits.name == name; });
  return row == all.end() ? nullptr : &*row;
}

std::unique_ptr<storage_driver> make_storage_driver(std::string_view driver, pool_place place, config_map config) {
  auto row = find_storage_driver(driver);
  return row ? row->make(std::move(place), std::move(config)) : nullptr;
}

storage_traits traits_of(std::string_view driver) {
  auto row = find_storage_driver(driver);
  return row ? row->traits : storage_traits{};
}

std::vector<std::pair<std::string, std::string>> supported_storage_drivers() {
  std::vector<std::pair<std::string, std::string>> supported;
  for (auto& row : storage_drivers())
    if (auto version = row.version(); !version.empty()) supported.emplace_back(row.traits.name, std::move(version));
  return supported;
}

} // namespace troupe
