#include "cli/cluster/membership.hpp"
#include "cli/http/http_client.hpp"
#include "cli/http/server.hpp"
#include "cli/init/cluster_setup.hpp"
#include "cli/init/lxd_dump.hpp"
#include "cli/init/preseed.hpp"
#include "cli/init/storage_drivers.hpp"
#include "messages/json_text.hpp"
#include "messages/try.hpp"

#include <nlohmann/json.hpp>
#include <vector>

namespace troupe {

using nlohmann::json;

namespace {

/// One kind of object in a set-up, in the order they depend on each other.
struct kind {
  const char* section;
  const char* noun;
  const char* path;     // of its collection
  const char* fixed;    // what cannot be changed after creation; may be null
  const char* fallback; // of `fixed`
  bool has_member_keys = false;
};

constexpr kind kinds[] = {
    {"networks", "network", "/1.0/networks", "type", "bridge", true},
    {"storage_pools", "storage pool", "/1.0/storage-pools", "driver", nullptr, true},
    {"projects", "project", "/1.0/projects", nullptr, nullptr},
    {"storage_volumes", "storage volume", nullptr, "content_type", "filesystem"}, // its pool has the path
    {"profiles", "profile", "/1.0/profiles", nullptr, nullptr},
};

constexpr const char* writable[] = {"description", "config", "devices"};

/// Applies only to the creation of a pool. A dump omits it, so that it cannot wipe a disk of another host.
constexpr const char* wipe_key = "source.wipe";

json writable_part(const json& object) {
  json out = json::object();
  for (const char* key : writable)
    if (auto at = object.find(key); at != object.end() && !at->is_null()) out[key] = *at;
  return out;
}

/// An empty text: in a map that is merged it takes a key away.
bool is_blank(const json& value) { return value.is_string() && value.get_ref<const std::string&>().empty(); }

void merge_map(json& into, const json& wanted) {
  if (!into.is_object()) into = json::object();
  for (auto& [key, value] : wanted.items()) {
    auto present = into.find(key);
    if (present == into.end()) {
      if (!is_blank(value)) into[key] = value;
      continue;
    }
    bool chosen = value == "auto" && !is_blank(*present) && *present != "none";
    if (value.is_object())
      merge_map(*present, value);
    else if (is_blank(value))
      into.erase(key);
    else if (!chosen)
      *present = value;
  }
}

std::string collection_of(const kind& of, const json& wanted) {
  return of.path ? of.path : "/1.0/storage-pools/" + percent_encoded(wanted.value("pool", "")) + "/volumes/custom";
}

std::string shown_value(const json& object, const std::string& key) {
  auto at = object.find(key);
  return at == object.end() ? "nothing" : at->is_string() ? at->get<std::string>() : dump_json(*at);
}

/// What a refused change was about: "size from 14GiB to 20GiB".
std::string difference(const json& before, const json& after) {
  std::string out;
  auto add = [&](const std::string& key, const json& from, const json& to) {
    if (shown_value(from, key) != shown_value(to, key))
      out += (out.empty() ? "" : ", ") + key + " from " + shown_value(from, key) + " to " + shown_value(to, key);
  };
  for (auto& [part, value] : after.items()) {
    if (!value.is_object()) {
      add(part, before, after);
      continue;
    }
    auto present = before.value(part, json::object());
    for (auto& [key, member] : value.items()) add(key, present, value);
  }
  return out;
}

class applier {
public:
  applier(const server& daemon, const std::function<void(const std::string&)>& say) : daemon_{daemon}, say_{say} {}

  ~applier() {
    for (auto made = created_.rbegin(); made != created_.rend(); ++made)
      if (daemon_.change("DELETE", made->path, nullptr)) say_("Deleted " + made->title + ", because the setup failed");
  }
  applier(const applier&) = delete;
  applier& operator=(const applier&) = delete;

  void keep() { created_.clear(); }

  outcome<void> config(const json& wanted) {
    if (wanted.empty()) return {};
    auto present = TRY(daemon_.get("/1.0"));
    auto before = present.value("config", json::object());
    auto after = before;
    merge_map(after, wanted);
    if (after == before) return {};
    return tell(daemon_.change("PATCH", "/1.0", {{"config", wanted}}), "Updated the server's configuration",
                "The server's configuration");
  }

  outcome<void> object(const kind& of, json wanted) {
    const auto name = wanted.value("name", "");
    const auto project = wanted.value("project", "");
    const auto where = project.empty() || project == "default" ? "" : "?project=" + percent_encoded(project);
    const auto collection = collection_of(of, wanted);
    const auto path = collection + "/" + percent_encoded(name) + where;
    const auto title = std::string{of.noun} + " " + name;
    for (auto* of_the_path : {"project", "pool"}) wanted.erase(of_the_path);
    if (of.fallback && wanted.value(of.fixed, "").empty()) wanted[of.fixed] = of.fallback;
    const auto own_path = of.has_member_keys ? path + this_member() : path;
    auto present = daemon_.get(own_path);
    if (!present && present.error().code != fault::not_found) return tl::unexpected{present.error()};
    if (!present) {
      auto made = daemon_.change("POST", collection + where, wanted);
      if (made) created_.push_back({title, path});
      if (!made && wanted.contains("driver")) made.error().message += driver_hint(wanted.value("driver", ""));
      return tell(made, "Created " + title, "Cannot create " + title);
    }
    if (of.fixed && wanted.contains(of.fixed) && !is_blank(wanted[of.fixed]) &&
        wanted[of.fixed] != present->value(of.fixed, ""))
      return fail(fault::invalid, "The " + title + " exists with " + of.fixed + " " + present->value(of.fixed, "") +
                                      ", not " + wanted[of.fixed].get<std::string>());
    auto before = writable_part(*present), after = merged_object(*present, wanted);
    if (after == before) return {};
    return tell(daemon_.change("PUT", own_path, after), "Updated " + title,
                "Cannot change " + title + " (" + difference(before, after) + ")");
  }

private:
  struct creation {
    std::string title, path;
  };

  /// A cluster shows a member's own keys only to a query that names the member.
  std::string this_member() const {
    auto name = member_name(daemon_).value_or("");
    return name.empty() ? name : "?target=" + percent_encoded(name);
  }

  /// The end of an error message: the packages to install, if the host lacks this storage driver.
  std::string driver_hint(const std::string& driver) const {
    auto info = daemon_.get("/1.0");
    auto hint = info ? install_hint(supported_drivers(*info), driver) : "";
    return hint.empty() ? hint : " (for " + driver + ", " + hint + ")";
  }

  /// The server's sentence may not say which of the many things it is about.
  outcome<void> tell(const outcome<json>& done, const std::string& what, const std::string& failed) {
    if (!done) return fail(done.error().code, failed + ": " + done.error().message);
    say_(what);
    return {};
  }

  const server& daemon_;
  const std::function<void(const std::string&)>& say_;
  std::vector<creation> created_;
};

/// Removes the server keys that name a volume from the setup, and returns them.
json take_volume_keys(json& setup) {
  auto out = json::object();
  for (const char* key : {"storage.backups_volume", "storage.images_volume"})
    if (setup.contains("config") && setup["config"].contains(key)) {
      out[key] = setup["config"][key];
      setup["config"].erase(key);
    }
  return out;
}

/// A dump has these keys, but no volumes. Those that are missing are created.
outcome<void> apply_volume_keys(const server& daemon, const json& keys,
                                const std::function<void(const std::string&)>& say) {
  auto& volumes = *std::ranges::find(kinds, std::string_view{"storage_volumes"}, &kind::section);
  applier work{daemon, say};
  for (auto& value : keys) {
    auto named = value.is_string() ? value.get<std::string>() : "";
    if (auto slash = named.find('/'); slash != named.npos)
      TRY(work.object(volumes, {{"pool", named.substr(0, slash)}, {"name", named.substr(slash + 1)}}));
  }
  TRY(work.config(keys));
  work.keep();
  return {};
}

/// What this server's configuration can have, as it says itself; empty if it does not.
std::set<std::string> known_server_keys(const server& daemon) {
  std::set<std::string> out;
  auto all = daemon.get("/1.0/metadata/configuration");
  if (!all) return out;
  for (auto& group : all->value(json::json_pointer{"/configs/server"}, json::object()))
    for (auto& entry : group.value("keys", json::array()))
      for (auto& [key, facts] : entry.items()) out.insert(key);
  return out;
}

} // namespace

json merged_object(const json& present, const json& wanted) {
  auto out = writable_part(present);
  auto over = writable_part(wanted);
  // A pool's source is where it lies now, which may be said otherwise than it was asked for.
  if (auto config = over.find("config");
      config != over.end() && out.contains("config") && out["config"].contains("source"))
    if (config->value("source", "") == out["config"].value("volatile.initial_source", "")) config->erase("source");
  if (over.contains("config")) over["config"].erase(wipe_key);
  for (auto& [key, value] : over.items()) {
    if (value.is_object())
      merge_map(out[key], value);
    else if (!is_blank(value))
      out[key] = value;
  }
  return out;
}

outcome<void> apply_setup(const server& daemon, json setup, const std::function<void(const std::string&)>& say) {
  if (auto known = known_server_keys(daemon); !known.empty()) adapt_lxd_dump(setup, known, say);
  if (joins_cluster(setup)) keep_what_joiners_own(setup, say);
  auto volume_keys = take_volume_keys(setup);
  applier work{daemon, say};
  TRY(work.config(setup.value("config", json::object())));
  for (auto& of : kinds)
    for (auto& wanted : setup.value(of.section, json::array())) TRY(work.object(of, wanted));
  if (setup.contains("cluster")) TRY(apply_cluster(daemon, setup["cluster"], say));
  work.keep();
  TRY(apply_volume_keys(daemon, volume_keys, say));
  return setup.contains("cluster_groups") ? apply_cluster_groups(daemon, setup["cluster_groups"], say)
                                          : outcome<void>{};
}

outcome<json> dump_setup(const server& daemon) {
  auto facts = TRY(daemon.get("/1.0"));
  json out = {{"config", facts.value("config", json::object())}};
  for (auto& of : kinds) {
    if (!of.path) continue; // volumes are data, not set-up
    auto present = TRY(daemon.get(std::string{of.path} + "?recursion=1"));
    json list = json::array();
    for (auto& object : present) {
      if (object.contains("managed") && object["managed"] == false) continue; // somebody else's interface
      auto entry = writable_part(object);
      entry["name"] = object.value("name", "");
      if (of.fixed) entry[of.fixed] = object.value(of.fixed, "");
      if (entry.contains("config"))
        for (auto at = entry["config"].begin(); at != entry["config"].end();)
          at = at.key().starts_with("volatile.") || at.key() == wipe_key ? entry["config"].erase(at) : std::next(at);
      list.push_back(std::move(entry));
    }
    out[of.section] = std::move(list);
  }
  if (!facts.value("/environment/server_clustered"_json_pointer, false)) return out;
  auto groups = TRY(daemon.get("/1.0/cluster/groups?recursion=1"));
  out["cluster_groups"] = std::move(groups);
  return out;
}

} // namespace troupe
