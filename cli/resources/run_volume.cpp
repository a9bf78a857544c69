#include "cli/base/interrupt.hpp"
#include "cli/base/progress.hpp"
#include "cli/list/local_time.hpp"
#include "cli/list/location.hpp"
#include "cli/list/output.hpp"
#include "cli/list/terminal.hpp"
#include "cli/resources/attach.hpp"
#include "cli/resources/definition.hpp"
#include "cli/resources/kinds.hpp"
#include "cli/resources/runs.hpp"
#include "cli/resources/verbs.hpp"
#include "cli/resources/volume.hpp"
#include "cli/tasks/migration.hpp"
#include "messages/disk_source.hpp"
#include "messages/try.hpp"

#include <algorithm>
#include <iostream>
#include <nlohmann/json.hpp>

namespace troupe {

using nlohmann::json;

namespace {

constexpr yaml_field volume_fields[] = {{"config", yaml_shape::map}, {"description", yaml_shape::text}};
constexpr yaml_field new_volume_fields[] = {
    {"config", yaml_shape::map}, {"content_type", yaml_shape::text}, {"description", yaml_shape::text}};
constexpr yaml_field snapshot_fields[] = {{"description", yaml_shape::text}, {"expires_at", yaml_shape::text}};
constexpr std::string_view volume_types[] = {"custom", "container", "virtual-machine", "image"};

/// Volumes of images are called by fingerprints, which fill half a terminal.
std::string volume_cell(const json& one) {
  constexpr size_t short_fingerprint = 12;
  auto name = text_of(one, "name");
  return text_of(one, "type") == "image" && is_terminal() ? name.substr(0, short_fingerprint) : name;
}

constexpr column volume_columns[] = {
    {'p', "POOL", [](const json& one) { return text_of(one, "pool"); }, false},
    {'e', "PROJECT", [](const json& one) { return text_of(one, "project"); }, false},
    {'t', "TYPE", [](const json& one) { return text_of(one, "type"); }},
    {'n', "NAME", volume_cell},
    {'d', "DESCRIPTION", [](const json& one) { return text_of(one, "description"); }},
    {'c', "CONTENT-TYPE", [](const json& one) { return text_of(one, "content_type"); }},
    {'s', "SIZE", [](const json& one) { return config_of(one, "size"); }, false},
    field_column('u', "USED BY", "used_by"),
};

/// "custom/data/snap0", "data/snap0" and "data" in their parts.
struct volume_name {
  std::string type = "custom", name, snapshot;
};

outcome<volume_name> split_volume(std::string typed) {
  volume_name out;
  auto slash = typed.find('/');
  if (slash != typed.npos &&
      std::find(std::begin(volume_types), std::end(volume_types), typed.substr(0, slash)) != std::end(volume_types)) {
    out.type = typed.substr(0, slash);
    typed.erase(0, slash + 1);
    slash = typed.find('/');
  }
  out.name = typed.substr(0, slash);
  if (out.name.empty()) return fail(fault::invalid, "The name of the storage volume is missing");
  if (slash == typed.npos) return out;
  out.snapshot = typed.substr(slash + 1);
  if (out.snapshot.empty()) return fail(fault::invalid, "The name after \"" + typed + "\" is missing");
  return out;
}

outcome<resource> find_volume(const invocation& call, const std::string& pool, const std::string& typed) {
  auto found = find_typed(pool_kind, call, pool);
  if (!found) return found;
  auto volume = TRY(split_volume(typed));
  found->path += "/volumes/" + volume.type + "/" + percent_encoded(volume.name);
  found->noun = "storage volume";
  found->name = typed;
  found->writable = volume_fields;
  if (volume.snapshot.empty()) return found;
  found->path += "/snapshots/" + percent_encoded(volume.snapshot);
  found->writable = snapshot_fields;
  return found;
}

/// "office:pool/volume", as copies and moves take it.
struct place {
  std::string pool, volume;
};

outcome<place> split_place(const std::string& typed) {
  auto slash = typed.find('/');
  if (slash == typed.npos || slash == 0 || slash + 1 == typed.size())
    return fail(fault::invalid, "\"" + typed + "\" is not POOL/VOLUME");
  return place{typed.substr(0, slash), typed.substr(slash + 1)};
}

struct route {
  resource from;
  resource to; // a volume that may not be there yet
  std::string from_pool, to_pool;

  bool is_one_server() const { return from.on.at.http().where().text() == to.on.at.http().where().text(); }
  std::string collection() const { return to.path.substr(0, to.path.rfind('/')); }
};

outcome<route> find_route(const invocation& call) {
  auto from = TRY(split_place(call.text("POOL/VOLUME")));
  auto to = TRY(split_place(call.text("TARGET")));
  auto source = TRY(find_volume(call, from.pool, from.volume));
  auto target = TRY(find_volume(call, to.pool, to.volume));
  if (auto& project = call.text("--target-project"); !project.empty()) target.on.project = project;
  auto bare = [](const std::string& pool) { return pool.substr(pool.rfind(':') + 1); };
  route out{std::move(source), std::move(target), bare(from.pool), bare(to.pool)};
  if (auto& member = call.text("--destination-target"); !member.empty() || !out.is_one_server())
    out.to.on.member = member;
  return out;
}

/// `changes` apply to the source's config.
outcome<void> copy_to_server(const invocation& call, const route& both, const json& changes, json options) {
  auto source = TRY(read_resource(both.from));
  auto config = source.value("config", json::object());
  if (!changes.empty()) config.update(changes);
  json wanted{{"name", both.to.name},
              {"type", "custom"},
              {"description", source.value("description", "")},
              {"content_type", source.value("content_type", "")},
              {"config", config}};
  interrupt stop;
  server_copy what{both.from.name, both.from.path, both.collection(), std::move(wanted), std::move(options)};
  return copy_between(both.from.on, both.to.on, stop, std::move(what), call.text("--mode"));
}

/// A copy, after which the source is deleted. What would be refused or lost then is found out first.
outcome<void> move_to_server(const invocation& call, const route& both) {
  auto source = TRY(read_resource(both.from));
  if (auto users = source.value("used_by", json::array()); !users.empty())
    return fail(fault::in_use, "The storage volume is still in use by " + users[0].get<std::string>());
  TRY(check_movable(both.from.name, source.value("config", json::object())));
  TRY(copy_to_server(call, both, {}, json::object()));
  return as_end_of_move(request_change(both.from, "DELETE", nullptr));
}

outcome<void> move_to_member(const route& both) {
  auto location = text_of(TRY(read_resource(both.from)), "location");
  if (location == both.to.on.member) return {};
  if (location == "none") return fail(fault::invalid, "--destination-target needs a server that is in a cluster");
  auto volume = both.from;
  volume.on.member = both.to.on.member;
  return request_change(volume, "POST", {{"migration", true}, {"source", {{"location", location}}}});
}

/// The volume, and the instance or profile on its server that it is for.
struct volume_and_owner {
  resource volume, owner;
  std::string pool;
  std::string path; // in the volume, as in disk_source
};

outcome<volume_and_owner> find_with_owner(const invocation& call, bool profile) {
  auto typed = TRY(split_volume(typed_resource(call, "VOLUME"))); // a path takes the place of the snapshot
  if (typed.type != "custom") return fail(fault::invalid, "Only custom volumes can be attached");
  auto volume = TRY(find_volume(call, call.text("POOL"), typed.name));
  auto owner =
      make_resource(profile ? profile_kind : instance_kind, volume.on, call.text(profile ? "PROFILE" : "INSTANCE"));
  auto& pool = call.text("POOL");
  return volume_and_owner{std::move(volume), std::move(owner), pool.substr(pool.rfind(':') + 1),
                          typed.snapshot.empty() ? "" : '/' + typed.snapshot};
}

/// After the instance: PATH, or DEVICE PATH.
outcome<void> attach_volume(const invocation& call, bool profile) {
  auto both = TRY(find_with_owner(call, profile));
  auto facts = TRY(read_resource(both.volume));
  auto device_name = call.text("DEVICE"), path = call.text("PATH");
  if (device_name.starts_with('/') && path.empty()) std::swap(device_name, path);
  if (path.empty() && facts.value("content_type", "") == "filesystem")
    return fail(fault::invalid, "Specify where " + both.owner.title() + " should mount the volume: a path like /data");
  json device{{"type", "disk"}, {"pool", both.pool}, {"source", both.volume.name + both.path}};
  if (!path.empty()) device["path"] = path;
  return attach(both.owner, {device_name.empty() ? both.volume.name : device_name, device});
}

outcome<void> detach_volume(const invocation& call, bool profile) {
  auto both = TRY(find_with_owner(call, profile));
  auto& name = both.volume.name;
  return detach(both.owner, call.text("DEVICE"), "the volume " + name, [&](const json& device) {
    auto source = parse_disk_source(device.value("source", ""));
    return device.value("type", "") == "disk" && device.value("pool", "") == both.pool && source.volume == name &&
           (both.path.empty() || source.path == both.path);
  });
}

} // namespace

outcome<resource> find_named_volume(const invocation& call) {
  return find_volume(call, call.text("POOL"), typed_resource(call, "VOLUME"));
}

outcome<void> run_volume_list(const invocation& call) {
  auto found = TRY(find_remote(call, call.text("POOL")));
  bool all_pools = found.name.empty();
  auto path = all_pools ? "/1.0/storage-volumes" : "/1.0/storage-pools/" + percent_encoded(found.name) + "/volumes";
  auto all = TRY(found.on.at.get(found.on.url(path, "recursion=1")));
  auto columns = with_location(volume_columns, all);
  columns[0].usual = all_pools;
  return print_list(call, columns, all);
}

outcome<void> run_volume_info(const invocation& call) {
  auto one = TRY(find_named_volume(call));
  auto volume = TRY(read_resource(one)), state = TRY(one.on.at.get(one.on.url(one.path + "/state")));
  json shown{{"Name", volume["name"]},
             {"Type", volume["type"]},
             {"Content type", volume["content_type"]},
             {"Created", local_time(text_of(volume, "created_at"))},
             {"Snapshots", json::array()}};
  for (auto [title, field] : {std::pair{"Usage", "/usage/used"}, {"Total", "/usage/total"}})
    if (auto bytes = state.value(json::json_pointer{field}, int64_t{0}); bytes > 0)
      shown[title] = human_size(static_cast<uint64_t>(bytes));
  auto snapshots = TRY(one.on.at.get(one.on.url(one.path + "/snapshots", "recursion=1")));
  for (auto& snapshot : snapshots) shown["Snapshots"].push_back(snapshot["name"]);
  std::cout << to_yaml(shown);
  return {};
}

outcome<void> run_volume_create(const invocation& call) {
  auto one = TRY(find_named_volume(call));
  one.writable = new_volume_fields;
  auto name = TRY(split_volume(one.name)).name;
  auto body = TRY(creation_request(one, call, {{"name", name}, {"content_type", call.text("--type")}}));
  if (text_of(body, "content_type").empty()) body["content_type"] = "filesystem";
  return create_resource(one.on, one.path.substr(0, one.path.rfind('/')), body);
}

outcome<void> run_volume_attach(const invocation& call) { return attach_volume(call, false); }
outcome<void> run_volume_detach(const invocation& call) { return detach_volume(call, false); }
outcome<void> run_volume_attach_profile(const invocation& call) { return attach_volume(call, true); }
outcome<void> run_volume_detach_profile(const invocation& call) { return detach_volume(call, true); }

outcome<void> run_volume_rename(const invocation& call) {
  auto one = TRY(find_named_volume(call));
  auto before = TRY(split_volume(one.name)), after = TRY(split_volume(call.text("NEW-NAME")));
  // "data/snap0" becomes "data/snap1", or just "snap1".
  auto name = before.snapshot.empty() || after.snapshot.empty() ? after.name : after.snapshot;
  return request_change(one, "POST", {{"name", name}});
}

outcome<void> run_volume_copy(const invocation& call) {
  auto both = TRY(find_route(call));
  auto config = TRY(read_pairs(call.words));
  if (!both.is_one_server())
    return copy_to_server(call, both, config,
                          {{"volume_only", call.flag("--volume-only")}, {"refresh", call.flag("--refresh")}});
  json source{{"type", "copy"},
              {"pool", both.from_pool},
              {"name", both.from.name},
              {"project", both.from.on.project},
              {"volume_only", call.flag("--volume-only")}};
  if (call.flag("--refresh")) source["refresh"] = true;
  json body{{"name", both.to.name}, {"source", source}};
  if (!config.empty()) body["config"] = config;
  return create_resource(both.to.on, both.collection(), body);
}

outcome<void> run_volume_move(const invocation& call) {
  auto both = TRY(find_route(call));
  if (!both.is_one_server()) return move_to_server(call, both);
  if (call.flag("--destination-target")) {
    TRY(move_to_member(both));
    if (both.from.path == both.to.path && both.from.on.project == both.to.on.project) return {};
  }
  json body{{"name", both.to.name}};
  if (both.from_pool != both.to_pool) body["pool"] = both.to_pool;
  if (auto& project = call.text("--target-project"); !project.empty()) body["project"] = project;
  return request_change(both.from, "POST", body);
}

outcome<void> run_volume_snapshot(const invocation& call) {
  auto one = TRY(find_named_volume(call));
  json body{{"name", call.text("SNAPSHOT")}};
  if (call.flag("--no-expiry")) body["expires_at"] = "0001-01-01T00:00:00Z";
  one.path += "/snapshots";
  return request_change(one, "POST", TRY(with_definition(one.noun, snapshot_fields, call, body)));
}

outcome<void> run_volume_restore(const invocation& call) {
  return destroy_data(TRY(find_named_volume(call)), call, "PUT", {{"restore", call.text("SNAPSHOT")}});
}

outcome<void> delete_named_volume(const resource& one, const invocation& call) {
  return destroy_data(one, call, "DELETE", nullptr);
}

} // namespace troupe
