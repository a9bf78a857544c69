#include "gateway/supervision_tree.hpp"

#include "actors/access/certificates.hpp"
#include "actors/access/identities.hpp"
#include "actors/archives/archives.hpp"
#include "actors/cloud/cloud.hpp"
#include "actors/cluster/follower.hpp"
#include "actors/cluster/lease.hpp"
#include "actors/cluster/members.hpp"
#include "actors/cluster/moves.hpp"
#include "actors/cluster/news.hpp"
#include "actors/daemon/scheduler.hpp"
#include "actors/daemon/server.hpp"
#include "actors/events/event_log.hpp"
#include "actors/events/sinks.hpp"
#include "actors/images/images.hpp"
#include "actors/instances/instances.hpp"
#include "actors/jobs/jobs.hpp"
#include "actors/messaging/figures.hpp"
#include "actors/messaging/warnings.hpp"
#include "actors/networks/networks.hpp"
#include "actors/resources/resources.hpp"
#include "actors/storage/pools.hpp"
#include "actors/store/id_upkeep.hpp"
#include "actors/store/store.hpp"
#include "actors/trash/trash.hpp"
#include "actors/usage/usage.hpp"
#include "gateway/apply/apply.hpp"
#include "gateway/trust/door.hpp"
#include "messages/profile.capnp.h"
#include "runtime/supervisor.hpp"

namespace troupe {
namespace {

std::shared_ptr<actor_info> top_level_info(const services& with, const std::string& id, const char* parent) {
  auto info = std::make_shared<actor_info>();
  info->id = id;
  info->parent = parent;
  info->restarts = with.counted->restarts()[id];
  return info;
}

// Commits block. The others plan work over many resources, which would delay all other actors.
bool needs_own_thread(role who) {
  return who == role::store || who == role::moves || who == role::backups || who == role::cloud || who == role::apply ||
         who == role::trash;
}

actor_spec top_level_actor(supervision_tree& tree, const std::string& id, role who, const actor_start& start) {
  bool is_detached = tree.outside.has_threads && needs_own_thread(who);
  return {id, [=, &with = tree.with](caf::event_based_actor* parent) {
            auto info = top_level_info(with, id, who == role::store ? "root" : "parts");
            auto started = is_detached ? parent->spawn<supervised_actor, caf::detached>(with.actors, info, start)
                                       : parent->spawn<supervised_actor>(with.actors, info, start);
            with.enter(who, started);
            with.actors->enter(info, started);
            return started;
          }};
}

std::function<void(const std::string&, const std::string&)> tell_of_restart(services& with) {
  return [&with](const std::string& child, const std::string& why) {
    with.counted->actor_restarted(child);
    auto told = std::make_shared<batch>();
    told->events.push_back(restart_event(child, why));
    post(with.find(role::store), propose{*told});
    raise_warning(with, warnings::part_restarted, "", "/1.0", child + ": " + why);
  };
}

supervisor_spec top_level_actors(supervision_tree& tree) {
  supervisor_spec all{.name = "parts", .on_restart = tell_of_restart(tree.with)};
  auto add_start = [&](const char* id, role who, const actor_start& start) {
    all.children.push_back(top_level_actor(tree, id, who, start));
  };
  auto add = [&](const char* id, role who, auto* behavior, auto&... more) {
    add_start(id, who, [&tree, behavior, &more...](auto* self) { return behavior(self, tree.with, more...); });
  };
  add("events", role::events, event_log);
  add("pools", role::pools, pools);
  add("archives", role::archives, archives);
  add("networks", role::networks, networks);
  add("ovn", role::ovn, ovn, tree.ovn_ports);
  add("images", role::images, images, tree.download_threads);
  add("resources", role::resources, resources);
  add("server", role::server, server);
  add("certificates", role::certificates, certificates);
  add("identities", role::identities, identities);
  add_start("doors", role::doors, tree.outside.listeners);
  add("instances", role::instances, instances);
  add("moves", role::moves, moves);
  add("lease", role::lease, lease, tree.lease_threads);
  add("apply", role::apply, apply_actor, tree.api);
  add("operations", role::operations, operations);
  add("scheduler", role::scheduler, scheduler);
  add("backups", role::backups, backups_actor, tree.jobs);
  add("sinks", role::sinks, sinks, tree.sink_threads);
  add("members", role::members, members);
  add("news", role::news, news);
  add("follower", role::follower, follower, tree.download_threads);
  add_start("cloud", role::cloud, [&tree](auto* self) { return cloud_actor(self, tree.cloud); });
  add("usage", role::usage, usage_actor);
  add("trash", role::trash, trash_actor);
  add_start("acme", role::acme, tree.outside.acme);
  add("rest_door", role::rest_door, door);
  add("bus_door", role::bus_door, door);
  return all;
}

} // namespace

outcome<void> make_first_records(store& db) {
  if (bool is_member = is_clustered(db.read()); !is_member) // a full disk must not keep the daemon from starting
    if (auto migrated = migrate_ids(db); !migrated)
      log().warn("Resources have no IDs yet: {}", migrated.error().message);
  if (db.read().get(table::projects, "default")) return {};
  batch first;
  first.writes.push_back(
      put(table::projects, "default", message<schema::ProjectSpec>::make([](schema::ProjectSpec::Builder p) {
            p.setName("default");
            p.setDescription("Default LXD project");
            config_map features{{"features.images", "true"},
                                {"features.networks", "true"},
                                {"features.profiles", "true"},
                                {"features.storage.volumes", "true"}};
            fill(p.initConfig(static_cast<unsigned>(features.size())), features);
          })));
  first.writes.push_back(
      put(table::profiles, "default/default", message<schema::ProfileSpec>::make([](schema::ProfileSpec::Builder p) {
            p.setName("default");
            p.setProject("default");
            p.setDescription("Default LXD profile");
          })));
  keep_ids(db.read(), first);
  auto done = db.commit(std::span{&first, 1});
  if (!done.front()) return tl::unexpected{done.front().error()};
  return {};
}

supervision_tree::supervision_tree(services& shared, environment given)
    : with{shared}, outside{std::move(given)},
      sink_threads{sinks_max}, cloud{shared, outside.found_cluster}, api{shared} {}

// Any actor may have a commit in flight, so all restart from the state on disk if the store fails.
caf::actor supervision_tree::start() {
  supervisor_spec root{.name = "root", .on_failure = strategy::rest_for_one, .on_restart = tell_of_restart(with)};
  root.children = {
      top_level_actor(*this, "store", role::store, [this](auto* self) { return store_actor(self, with); }),
      {"parts",
       [this](caf::event_based_actor* parent) {
         auto started = spawn_supervisor(parent, top_level_actors(*this));
         with.actors->enter(top_level_info(with, "parts", "root"), started);
         return started;
       }},
  };
  auto started = spawn_supervisor(with.system, root);
  with.actors->enter(top_level_info(with, "root", ""), started);
  return started;
}

} // namespace troupe
