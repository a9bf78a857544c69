#include "actors/storage/volume_options.hpp"

#include "actors/messaging/warnings.hpp"
#include "actors/records/member_parts.hpp"
#include "actors/records/volume_records.hpp"
#include "actors/storage/pools.hpp"
#include "actors/storage/volume_keys.hpp"
#include "backends/storage/pool_quotas.hpp"
#include "backends/storage/storage_drivers.hpp"
#include "messages/rights.hpp"
#include "messages/try.hpp"
#include "runtime/base/size.hpp"

namespace troupe {
namespace {

constexpr std::string_view option_patterns = "block.* lvm.* zfs.*";

config_map keys_below(const config_map& config, std::string_view prefix) {
  config_map out;
  for (auto& [key, value] : config)
    if (key.starts_with(prefix) && !value.empty()) out.emplace(key.substr(prefix.size()), value);
  return out;
}

outcome<void> check_keys_for(std::string_view driver, const config_map& config) {
  auto rows = volume_keys_of(driver);
  auto keys = volume_keys;
  keys.keys = rows;
  auto others = config; // "false" is accepted on every driver
  if (config.contains("zfs.delegate") && !is_true(get(config, "zfs.delegate"))) others.erase("zfs.delegate");
  return check_config(keys, others);
}

} // namespace

bool may_supply_streams(const principal& who, const storage_traits& traits) {
  return !traits.kernel_parses_streams || who.may("admin", the_server());
}

std::vector<config_key> volume_keys_of(std::string_view driver) {
  auto* row = find_storage_driver(driver);
  std::vector<config_key> out;
  if (row) out.assign(row->volume_keys.begin(), row->volume_keys.end());
  for (auto& common : volume_keys.keys)
    if (common.key != "block.*" || !row || row->volume_keys.empty()) out.push_back(common);
  return out;
}

outcome<void> check_volume_keys(const snapshot& records, const std::string& pool, const config_map& config) {
  return check_keys_for(driver_name_of(records, pool), config);
}

outcome<void> check_pool_defaults(std::string_view driver, const config_map& config) {
  auto checked = check_keys_for(driver, keys_below(config, "volume."));
  return checked ? checked : fail(checked.error().code, "Default for volumes (volume.*): " + checked.error().message);
}

void add_pool_defaults(const snapshot& records, const std::string& pool, std::string_view content, config_map& config) {
  auto record = load<schema::PoolSpec>(records, table::pools, pool);
  if (!record) return;
  auto defaults = keys_below(config_in(*record), "volume.");
  if (content != "block") defaults.erase("security.shared");
  if (content == "iso" || (!is_disk(content) && !record->read(check_quotas))) defaults.erase("size");
  if (is_disk(content))
    std::erase_if(defaults, [](auto& each) {
      return matches_key("block.* initial.* zfs.block_mode security.shifted security.unmapped", each.first);
    });
  config.merge(defaults);
}

void drop_foreign_options(const snapshot& records, const std::string& pool, config_map& config) {
  auto* row = find_storage_driver(driver_name_of(records, pool));
  std::erase_if(config, [&](auto& each) {
    return matches_key(option_patterns, each.first) && !(row && find_key(row->volume_keys, each.first));
  });
}

outcome<config_map> adopt_options(const snapshot& records, const std::string& pool, config_map& config) {
  drop_foreign_options(records, pool, config);
  auto options = driver_options(config);
  TRY(check_volume_keys(records, pool, options));
  return options;
}

config_map driver_options(const config_map& config) {
  auto out = config;
  std::erase_if(out, [](auto& each) { return !matches_key(option_patterns, each.first); });
  return out;
}

outcome<config_map> initial_options(const snapshot& records, const config_map& root_disk) {
  auto options = keys_below(root_disk, "initial.");
  for (auto& [key, value] : options)
    if (!matches_key(option_patterns, key))
      return fail(fault::invalid, "The root disk's initial." + key + " is not a key of a storage driver");
  auto checked = check_volume_keys(records, std::string{get(root_disk, "pool")}, options);
  if (!checked) return fail(checked.error().code, "The root disk's initial.*: " + checked.error().message);
  return options;
}

saga_step with_options(saga_step step, const config_map& options) {
  for (auto& [key, value] : options) step.args.insert_or_assign("option." + key, value);
  return step;
}

saga_step with_option_changes(saga_step step, const config_map& before, const config_map& after) {
  if (driver_options(before) == driver_options(after)) return step;
  step.args.emplace("options", "true");
  for (auto& [key, value] : driver_options(before)) step.args.emplace("was_option." + key, value);
  return with_options(std::move(step), driver_options(after));
}

volume_request volume_request_of(const saga_step& step) {
  return {.size = parse_size(get(step.args, "size")).value_or(0),
          .options = keys_below(step.args, "option."),
          .is_iso = is_true(get(step.args, "iso")),
          .replaces = is_true(get(step.args, "replaces")),
          .is_followed = is_true(get(step.args, "followed")),
          .snapshot = std::string{get(step.args, "snapshot")}};
}

void warn_if_size_is_ignored(const services& with, const storage_driver& driver, const saga_step& step) {
  constexpr warning_kind ignored_size{"Storage pool does not enforce sizes", schema::Warning::Severity::MODERATE};
  std::string volume{get(step.args, "volume")};
  if (volume_request_of(step).size == 0 || !has_word("containers custom", volume_named(volume).kind) ||
      driver.has_quotas())
    return;
  raise_warning(with, ignored_size, "", "/1.0/storage-pools/" + std::string{get(step.args, "pool")},
                "The size of " + volume +
                    " has no effect. A dir pool needs ext4 or XFS with the mount option prjquota");
}

} // namespace troupe
