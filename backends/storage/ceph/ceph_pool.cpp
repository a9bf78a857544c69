#include "backends/host/replace_file.hpp"
#include "backends/storage/ceph/ceph_driver.hpp"
#include "backends/storage/ceph/ceph_store.hpp"
#include "backends/storage/managed/host_scans.hpp"
#include "backends/storage/managed/managed_driver.hpp"
#include "backends/storage/run_program.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

constexpr std::string_view holder_prefix = "holder/";
// Keys of the catalog: what goes with the last member.
constexpr const char *created_key = "created", *marked_key = "marked";
constexpr const char* last_key = "last"; // the holder that removes those

// In the pool's directory. Without it, nothing in Ceph was changed, and the pool can be destroyed while Ceph is down.
constexpr const char* trace_file = "/.ceph";
constexpr const char *trace_of_use = "uses", *trace_of_creation = "creates";

struct rbd_feature {
  std::string_view name;
  uint64_t bit, needs = 0;
};
// Those that the kernel supports.
constexpr rbd_feature known_rbd_features[] = {
    {"layering", 1},      {"striping", 2},      {"exclusive-lock", 4}, {"object-map", 8, 4},
    {"fast-diff", 16, 8}, {"deep-flatten", 32}, {"data-pool", 0},
};

bool is_ceph_name(std::string_view name) {
  auto is_allowed = [](char c) {
    return std::isalnum(static_cast<unsigned char>(c)) || c == '_' || c == '-' || c == '.';
  };
  return !name.empty() && name.size() <= 128 && name[0] != '-' && name[0] != '.' &&
         std::ranges::all_of(name, is_allowed);
}

// What an OSD pool without images has.
bool is_bookkeeping(const std::string& object) {
  return has_word("rbd_children rbd_directory rbd_info rbd_mirroring rbd_namespace rbd_task rbd_trash "
                  "rbd_trash_purge_schedule rbd_mirror_snapshot_schedule",
                  object) ||
         object == catalog_object || object == labels_object;
}

// `catalog`: all its keys. False: another member cleans up, or has done so.
outcome<bool> claim_last(ceph_calls& calls, config_map catalog) {
  if (catalog.contains(last_key)) return catalog[last_key] == calls.holder();
  catalog.emplace(last_key, "");
  auto claimed = calls.set({{last_key, calls.holder()}}, catalog);
  if (claimed || claimed.error().code == fault::precondition || claimed.error().code == fault::not_found)
    return claimed.has_value();
  return tl::unexpected{claimed.error()};
}

outcome<void> write_trace(const pool_place& place, const char* text) {
  auto path = place.directory + trace_file;
  if (symlink(text, path.c_str()) != 0 && errno != EEXIST) return fail_errno(errno, "Cannot create " + path);
  return sync_folder_of(path);
}

std::string read_trace(const pool_place& place) {
  char text[16];
  auto size = readlink((place.directory + trace_file).c_str(), text, sizeof text);
  return {text, size > 0 ? static_cast<size_t>(size) : 0};
}

} // namespace

constexpr value_form ceph_name{"string", "a name of letters, digits, '_', '-' and '.'", is_ceph_name};
constexpr value_form rbd_features{
    "string",
    "a comma-separated list of layering, striping, exclusive-lock, object-map (needs exclusive-lock), fast-diff (needs "
    "object-map), deep-flatten and data-pool",
    [](std::string_view value) { return rbd_feature_bits(value).has_value(); }};

// Every volume may be cloned, which needs layering.
std::optional<uint64_t> rbd_feature_bits(std::string_view list) {
  uint64_t bits = 1, needed = 0;
  for (auto& word : words_of(list)) {
    auto* feature = std::ranges::find(known_rbd_features, word, &rbd_feature::name);
    if (feature == std::end(known_rbd_features)) return std::nullopt;
    bits |= feature->bit;
    needed |= feature->needs;
  }
  return (bits & needed) == needed ? std::optional{bits} : std::nullopt;
}

std::unique_ptr<storage_driver> make_ceph_driver(pool_place place, config_map config) {
  auto store = std::make_unique<ceph_store>(place, config, host_rbd_mapper());
  return std::make_unique<managed_driver>(ceph_traits, std::move(place), std::move(config), std::move(store));
}

std::string ceph_release_of(const std::string& program) {
  auto printed = run_program({program, "--version"}).value_or(""); // "ceph version 16.2.15 (618f…) pacific (stable)"
  auto words = split_nonempty(printed, ' ');
  return words.size() > 2 ? std::string{words[2]} : "";
}

std::string ceph_version() { return kernel_rbd().is_supported() ? ceph_release_of("rbd") : ""; }

ceph_store::ceph_store(pool_place place, const config_map& config, const rbd_mapper& mapper)
    : place_{std::move(place)}, mapper_{mapper}, calls_{std::make_shared<ceph_calls>(place_, config)},
      catalog_{std::make_shared<rados_catalog>(calls_)}, attachments_{std::make_unique<rbd_attachments>(
                                                             place_, calls_, catalog_, mapper)} {}

// LXD rounds sizes up to 8 KiB, and its streams bring them along.
store_abilities ceph_store::abilities() const { return {.shares_snapshots = true, .size_step = 8192}; }

outcome<config_map> ceph_store::with_site(config_map config) const {
  if (!mapper_.is_supported())
    return fail(fault::unsupported, "The storage driver ceph needs the package ceph-common, and a kernel with RBD");
  std::string name{get(config, "ceph.osd.pool_name", get(config, "source", place_.name))};
  if (get(config, "source", name) != name)
    return fail(fault::invalid, "The config keys source and ceph.osd.pool_name name different OSD pools");
  if (!is_ceph_name(name))
    return fail(fault::invalid, "An OSD pool cannot be named " + name + "; set ceph.osd.pool_name");
  config["source"] = config["ceph.osd.pool_name"] = name;
  for (auto* key : {"ceph.cluster_name", "ceph.user.name"})
    config.insert_or_assign(key, std::string{value_or_default(ceph_keys, config, key)});
  return config;
}

// Ceph is not asked here: one that is down would hold up the changes of all pools.
outcome<config_map> ceph_store::complete(config_map config) {
  config.insert_or_assign(std::string{holder_key}, config["volatile.fs_uuid"]);
  config.try_emplace("ceph.osd.pg_num", value_or_default(ceph_keys, {}, "ceph.osd.pg_num"));
  return with_site(std::move(config));
}

outcome<config_map> ceph_store::recognise(config_map given) {
  auto config = TRY(with_site(std::move(given)));
  calls_->configure(config);
  auto holders = calls_->scan(std::string{holder_prefix});
  if (!holders && holders.error().code != fault::wrong_state) return tl::unexpected{holders.error()};
  std::vector<std::string> found;
  for (auto& [key, pool] : holders.value_or(config_map{}))
    if (auto holder = key.substr(holder_prefix.size()); holder == get(config, holder_key, holder))
      found.push_back(holder);
  if (found.empty()) return fail(fault::not_found, "There is no storage pool in the OSD pool " + config["source"]);
  if (found.size() > 1)
    return fail(fault::invalid,
                "Several servers use the OSD pool " + config["source"] +
                    "; set volatile.holder to the one whose volumes to recover: " + joined(found, ", "));
  config["volatile.fs_uuid"] = config[std::string{holder_key}] = found.front();
  return config;
}

outcome<void> ceph_store::create_osd_pool() {
  auto name = calls_->site().pool;
  TRY(calls_->create_osd_pool(name, calls_->setting("ceph.osd.pg_num"), calls_->setting("ceph.osd.pool_size")));
  TRY(calls_->change("init_pool", nlohmann::json::object(), "Cannot initialize the OSD pool " + name));
  return calls_->set({{created_key, "true"}});
}

outcome<void> ceph_store::check_unused(const config_map& holders) {
  if (is_true(calls_->setting("ceph.osd.force_reuse"))) return {};
  auto name = calls_->site().pool;
  auto refuse = [&](const std::string& user) {
    return fail(fault::in_use,
                "The OSD pool " + name + " is in use by " + user + "; set ceph.osd.force_reuse=true to share it");
  };
  for (auto& [key, pool] : holders)
    if (pool != place_.name) return refuse("the storage pool " + pool);
  if (!holders.empty() || !TRY(calls_->value_of(marked_key)).empty()) return {};
  for (auto [prefix, user] : {std::pair{"lxd_", "LXD"}, {"incus_", "Incus"}}) {
    auto marker = describe({{"name", prefix + name}});
    if (marker) return refuse(user);
    TRY(unless_missing(marker));
  }
  return {};
}

// LXD refuses an OSD pool that has this image.
outcome<void> ceph_store::mark_for_lxd() {
  auto name = "lxd_" + calls_->site().pool;
  auto marker = describe({{"name", name}});
  if (marker || marker.error().code != fault::not_found) return marker.map([](auto&&) {});
  TRY(calls_->set({{marked_key, "true"}}));
  auto made = calls_->change("create", new_image({{"bytes", 0}}, name), "Cannot create the RBD image " + name);
  return made || made.error().code == fault::already_exists ? outcome<void>{} : tl::unexpected{made.error()};
}

// In an OSD pool that LXD has used. Its marker image is ours from now on.
outcome<void> ceph_store::register_holder(bool owns_osd_pool) {
  return calls_->set({{std::string{holder_prefix} + calls_->holder(), place_.name},
                      {marked_key, "true"},
                      {created_key, owns_osd_pool ? "true" : ""}});
}

outcome<void> ceph_store::create(const config_map& config, const std::string& directory) {
  calls_->configure(config);
  auto holders = calls_->scan(std::string{holder_prefix});
  bool is_missing = !holders && holders.error().code == fault::wrong_state;
  if (!is_missing) TRY(check_unused(TRY(std::move(holders))));
  TRY(write_trace(place_, is_missing ? trace_of_creation : trace_of_use));
  if (read_trace(place_) == trace_of_creation) TRY(create_osd_pool());
  TRY(calls_->set({{std::string{holder_prefix} + calls_->holder(), place_.name}, {last_key, ""}}));
  TRY(mark_for_lxd());
  return open(config, directory);
}

outcome<void> ceph_store::open(const config_map& config, const std::string&) {
  calls_->configure(config);
  calls_->take_interruption();
  auto site = calls_->site();
  if (TRY(calls_->value_of(std::string{holder_prefix} + calls_->holder())).empty())
    return fail(fault::wrong_state, "The OSD pool " + site.pool + " does not hold the storage pool " + place_.name);
  TRY(write_trace(place_, trace_of_use));
  TRY(hide_from_udev(calls_->holder(), "KERNEL==\"rbd*\", ATTRS{pool}==\"" + site.pool + '"'));
  TRY(attachments_->load());
  catalog_->set_open(true);
  needs_collecting_ = true;
  needs_opening_ = false;
  return {};
}

outcome<void> ceph_store::close(const config_map&) {
  attachments_->tidy();
  catalog_->set_open(false);
  calls_->disconnect();
  return {};
}

// Every member erases its key before it looks for the others, so the last one finds none. Several may find none.
// Only the last one collects images: before that, other members are removing theirs.
outcome<void> ceph_store::leave_osd_pool(bool has_created) {
  auto name = calls_->site().pool;
  auto labels = TRY(calls_->scan(calls_->holder() + '/', labels_object));
  for (auto& [key, text] : labels) text.clear();
  if (!labels.empty()) TRY(calls_->set(labels, {}, labels_object));
  auto own = std::string{holder_prefix} + calls_->holder();
  if (!TRY(calls_->value_of(own)).empty()) TRY(calls_->set({{own, ""}}));
  if (!TRY(calls_->scan(std::string{holder_prefix})).empty()) return {};
  if (auto all = TRY(calls_->scan("")); !all.empty() && !TRY(claim_last(*calls_, all))) return {};
  TRY(collect_all());
  auto left = TRY(calls_->scan(""));
  left.erase(last_key);
  has_created |= left.erase(created_key) > 0;
  if (left.erase(marked_key) > 0)
    TRY(unless_missing(calls_->change("remove", {{"name", "lxd_" + name}}, "Cannot remove the RBD image lxd_" + name)));
  if (!left.empty()) return {}; // images that have an administrator's snapshots or clones
  auto objects = TRY(calls_->ask("list_objects", {{"most", 32}}, "Cannot list the OSD pool " + name));
  if (has_created && std::ranges::all_of(objects, [](auto& each) { return is_bookkeeping(each); })) {
    auto deleted = calls_->command(
        {{"prefix", "osd pool delete"}, {"pool", name}, {"pool2", name}, {"yes_i_really_really_mean_it", true}},
        "Cannot delete the OSD pool " + name);
    // Ceph forbids it unless mon_allow_pool_delete is set. The empty OSD pool then stays.
    if (deleted || deleted.error().code != fault::forbidden) return deleted.map([](auto&&) {});
  }
  for (auto* object : {labels_object, catalog_object})
    TRY(unless_missing(calls_->change("remove_object", {{"object", object}}, "Cannot remove the pool's catalog")));
  return {};
}

outcome<void> ceph_store::destroy(const config_map& config) {
  calls_->configure(config);
  if (!catalog_->pool_uuid().empty()) static_cast<void>(attachments_->load()); // another member may have fenced one
  attachments_->tidy();
  if (auto trace = read_trace(place_); !trace.empty()) {
    auto left = leave_osd_pool(trace == trace_of_creation);
    calls_->disconnect(); // another member may have deleted the OSD pool meanwhile
    if (auto probe = left ? outcome<std::string>{} : calls_->value_of(created_key);
        !left && (probe || probe.error().code != fault::wrong_state))
      return left;
  }
  return forget_osd_pool(config);
}

outcome<void> ceph_store::forget_osd_pool(const config_map& config) {
  unlink((place_.directory + trace_file).c_str());
  remove_udev_rule(calls_->holder());
  return close(config);
}

outcome<pool_space> ceph_store::space() {
  auto data = calls_->setting("ceph.osd.data_pool_name");
  return calls_->space_of(data.empty() ? calls_->site().pool : data);
}

// After a call was interrupted, the catalog may differ from its copy in memory. Opening the pool reads it again.
pool_health ceph_store::check() {
  auto key = std::string{holder_prefix} + calls_->holder();
  auto found = calls_->ask("get_keys", {{"object", catalog_object}, {"keys", {key}}}, "Cannot read the pool's catalog",
                           ceph_check_deadline);
  if (calls_->take_interruption()) needs_opening_ = true;
  auto trouble = !found                  ? found.error().message
                 : !found->contains(key) ? "The OSD pool " + calls_->site().pool + " has lost the pool's catalog"
                 : needs_opening_        ? "The connection to Ceph was interrupted"
                                         : "";
  if (!trouble.empty()) return {{{pool_trouble::unavailable, trouble}}};
  if (attachments_->take_freed()) needs_collecting_ = true;
  return {.troubles = {}, .needs_tidying = needs_collecting_ || attachments_->needs_tidying()};
}

} // namespace troupe
