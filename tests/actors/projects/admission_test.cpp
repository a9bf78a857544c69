#include "actors/instances/instances.hpp"
#include "actors/instances/plans/instance_import.hpp"
#include "actors/instances/plans/instance_receive.hpp"
#include "actors/messaging/ask.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/resources/resources.hpp"
#include "actors/store/store.hpp"
#include "runtime/loop.hpp"
#include "tests/actors/fakes.hpp"

#include <caf/event_based_actor.hpp>

using namespace troupe;

namespace {

struct settings {
  config_map config;
  device_map devices;
};

/// A rule of a project, an instance that keeps to it, and one that does not.
struct rule {
  config_map project;
  settings good, bad;
  std::string sentence; // of every refusal; PROJECT stands for the project's name
  bool is_sum =
      false; // over all instances: a snapshot takes nothing of it, and who takes no more than before may go on
};

const config_map restricted_config{{"restricted", "true"}, {"restricted.snapshots", "allow"}};

const std::vector<rule>& rules() {
  static const std::vector<rule> all{
      {restricted_config,
       {},
       {{{"raw.lxc", "lxc.environment = A=b"}}, {}},
       "Config key \"raw.lxc\" is not allowed in project \"PROJECT\" (restricted.containers.lowlevel=block)"},
      {restricted_config,
       {},
       {{{"security.privileged", "true"}}, {}},
       "A privileged container is not allowed in project \"PROJECT\" (restricted.containers.privilege=unprivileged). "
       "Privileged containers are forbidden there"},
      {restricted_config,
       {},
       {{}, {{"eth1", {{"type", "nic"}, {"nictype", "p2p"}}}}},
       "Device \"eth1\" is not allowed in project \"PROJECT\" (restricted.devices.nic=managed)"},
      {restricted_config,
       {},
       {{}, {{"data", {{"type", "disk"}, {"source", "/srv"}, {"path", "/srv"}}}}},
       "Device \"data\" is not allowed in project \"PROJECT\" (restricted.devices.disk=managed)"},
      {{{"limits.memory", "1GiB"}},
       {{{"limits.memory", "10MiB"}}, {}},
       {{{"limits.memory", ""}}, {}},
       "Project \"PROJECT\" has \"limits.memory\": the instance needs a number as \"limits.memory\" too"},
      {{{"limits.memory", "100MiB"}},
       {{{"limits.memory", "10MiB"}}, {}},
       {{{"limits.memory", "200MiB"}}, {}},
       "Reached the limit of project \"PROJECT\": limits.memory is 100MiB",
       true},
  };
  return all;
}

template <class Builder>
void write_settings(Builder into, settings from, const std::vector<std::string>& profiles) {
  fill(into.initConfig(static_cast<unsigned>(from.config.size())), from.config);
  fill(into.initDevices(static_cast<unsigned>(from.devices.size())), from.devices);
  fill(into.initProfiles(static_cast<unsigned>(profiles.size())), profiles);
}

settings as_recorded(settings from) { // where no key is empty
  std::erase_if(from.config, [](auto& entry) { return entry.second.empty(); });
  return from;
}

spec_record instance_of(const std::string& project, const std::string& name, const settings& from,
                        const std::vector<std::string>& profiles = {"default"}) {
  return spec_record::make([&](schema::InstanceSpec::Builder s) {
    s.setName(name);
    s.setProject(project);
    s.setPool("pool");
    s.setArchitecture("x86_64");
    s.setIdmapBase(1'000'000);
    s.setIdmapSize(65536);
    write_settings(s, as_recorded(from), profiles);
  });
}

message<schema::ProfileSpec> profile_of(const char* name, const settings& from) {
  return message<schema::ProfileSpec>::make([&](schema::ProfileSpec::Builder p) {
    p.setName(name);
    p.setProject("default");
    fill(p.initConfig(static_cast<unsigned>(from.config.size())), from.config);
    fill(p.initDevices(static_cast<unsigned>(from.devices.size())), from.devices);
  });
}

message<schema::ProjectSpec> project_of(const std::string& name, const config_map& config) {
  return message<schema::ProjectSpec>::make([&](schema::ProjectSpec::Builder p) {
    p.setName(name);
    fill(p.initConfig(static_cast<unsigned>(config.size())), config);
  });
}

snapshot_record snapshot_of(const settings& from) {
  return snapshot_record::make([&](schema::SnapshotSpec::Builder s) {
    s.setName("before");
    s.setPool("pool");
    s.setVolume("one");
    s.setArchitecture("x86_64");
    write_settings(s, as_recorded(from), {"default"});
  });
}

using admission_result = std::optional<outcome<operation_record>>;

/// Project "ruled" has the rule, or none yet, and project "free" has none. The actors plan; nothing is done.
struct scene {
  spdlog::level::level_enum level = log().level();
  folder disk;
  std::unique_ptr<store> db = open_db(disk.path);
  fake_driver driver;
  image_store files{disk.path, ""};
  deterministic_system d;
  loop io{"admission-test"};
  blocking_pool blocking{1};
  services with{d.system, io, blocking, *db, driver, driver, files, state_dir{}, "m1", {1'000'000, 65536}};
  std::vector<caf::actor> actors;
  const rule& of;

  scene(const rule& tested, bool ruled) : of{tested} {
    log().set_level(spdlog::level::off);
    settings root{{}, {{"root", {{"type", "disk"}, {"path", "/"}, {"pool", "pool"}}}}};
    batch first;
    first.writes = {put(table::pools, "pool", message<schema::PoolSpec>::make([](auto p) { p.setDriver("btrfs"); })),
                    put(table::projects, "ruled", project_of("ruled", ruled ? of.project : config_map{})),
                    put(table::projects, "free", project_of("free", {})),
                    put(table::profiles, "default/default", profile_of("default", root)),
                    put(table::profiles, "default/extra", profile_of("extra", of.good)),
                    put(table::instances, "ruled/keeps", instance_of("ruled", "keeps", of.good)),
                    put(table::snapshots, "ruled/keeps/before", snapshot_of(of.bad)),
                    put(table::instances, "ruled/borrows", instance_of("ruled", "borrows", {}, {"default", "extra"})),
                    put(table::instances, "free/breaks", instance_of("free", "breaks", of.bad)),
                    put(table::snapshots, "free/breaks/before", snapshot_of(of.good)),
                    put(table::instances, "free/keeps", instance_of("free", "keeps", of.good)),
                    put(table::snapshots, "free/keeps/before", snapshot_of(of.good))};
    if (!of.is_sum) first.writes.push_back(put(table::instances, "ruled/old", instance_of("ruled", "old", of.bad)));
    REQUIRE(db->commit(std::span{&first, 1}).front());
    enter(role::store, store_actor);
    enter(role::events,
          [](caf::event_based_actor*, services&) -> caf::behavior { return handlers{[](const committed_ptr&) {}}; });
    enter(role::resources, resources);
    enter(role::instances, instances);
    enter(role::operations, operations);
    d.run();
  }
  ~scene() {
    for (auto& each : actors) caf::anon_send_exit(each, caf::exit_reason::kill);
    d.run();
    with.forget_all();
    actors.clear();
    d.run();
    log().set_level(level);
  }
  void enter(role who, caf::behavior (*behavior)(caf::event_based_actor*, services&)) {
    actors.push_back(d.system.spawn([=, this](caf::event_based_actor* self) { return behavior(self, with); }));
    with.enter(who, actors.back());
  }

  static std::shared_ptr<header> head(const char* project) {
    auto out = std::make_shared<header>();
    out->project = project;
    out->plan = true;
    return out;
  }
  template <class Request>
  outcome<operation_record> ask_for(role whom, Request request) {
    auto out = std::make_shared<admission_result>();
    d.system.spawn([this, out, whom, request](caf::event_based_actor* self) {
      ask<operation_record>(self, with.find(whom), request,
                            [out](const outcome<operation_record>& got) { *out = got; });
    });
    deliver_until(d, [&] { return out->has_value(); });
    return **out;
  }
  template <class Schema, class Fill>
  outcome<operation_record> ask_instance(const char* project, const char* name, Fill fill_in) {
    envelope<Schema> request{message<Schema>::make(fill_in), head(project)};
    return ask_for(role::instances, letter_to_instance{{project, name}, request});
  }
  outcome<operation_record> create(const std::function<void(schema::InstanceSource::Builder)>& from) {
    auto post = message<schema::CreateInstance>::make([&](schema::CreateInstance::Builder p) {
      p.setName("new");
      write_settings(p, of.bad, {"default"});
      from(p.initSource());
    });
    return ask_for(role::instances, envelope<schema::CreateInstance>{post, head("ruled")});
  }
};

// ---- the ways on which an instance gets what it has

using plan_result = outcome<operation_record>;

plan_result create(scene& s) {
  return s.create([](auto source) { source.setType("none"); });
}
plan_result copy(scene& s) {
  return s.create([](auto source) {
    source.setType("copy");
    source.setSource("keeps");
    source.setProject("free");
  });
}
plan_result receive(scene& s) {
  return s.create([](auto source) {
    source.setType("migration");
    source.setMode("push");
  });
}
plan_result import_from(scene& s, const settings& instance, std::vector<snapshot_record> snapshots) {
  backup_index index{"new", "pool", "btrfs", false, {instance_of("free", "new", instance), std::move(snapshots)}};
  return s.ask_for(
      role::instances,
      import_backup{scene::head("ruled"), nullptr, std::make_shared<const backup_index>(std::move(index)), "", "", {}});
}
plan_result import(scene& s) { return import_from(s, s.of.bad, {}); }
plan_result import_snapshot(scene& s) { return import_from(s, s.of.good, {snapshot_of(s.of.bad)}); }
plan_result receive_snapshot(scene& s) {
  auto bad = as_recorded(s.of.bad);
  offered_snapshot offer{"before", bad.config, bad.devices, {"default"}};
  auto step = receive_step({"ruled", "new"}, "pool", "ruled_new", "", true);
  auto taken = judge_offer(s.db->read(), step, {offer});
  return taken ? plan_result{operation_record{}} : tl::unexpected{taken.error()};
}
plan_result replace(scene& s) {
  return s.ask_instance<schema::UpdateInstance>("ruled", "keeps",
                                                [&](auto put) { write_settings(put, s.of.bad, {"default"}); });
}
plan_result patch(scene& s) {
  return s.ask_instance<schema::UpdateInstance>("ruled", "keeps", [&](schema::UpdateInstance::Builder put) {
    write_settings(put, s.of.bad, {});
    fill(put.initGiven(2), std::vector<std::string>{"config", "devices"});
  });
}
plan_result take_snapshot(scene& s) {
  return s.ask_instance<schema::SnapshotsPost>("ruled", "keeps", [](auto post) { post.setName("new"); });
}
plan_result restore(scene& s) {
  return s.ask_instance<schema::UpdateInstance>("ruled", "keeps", [](auto put) { put.setRestore("before"); });
}
plan_result move(scene& s) {
  return s.ask_instance<schema::RenameInstance>("free", "breaks", [](schema::RenameInstance::Builder post) {
    post.setProject("ruled");
    post.setName("new");
  });
}
plan_result rename(scene& s) {
  return s.ask_instance<schema::RenameInstance>("ruled", "old", [](auto post) { post.setName("new"); });
}
plan_result rebuild(scene& s) {
  return s.ask_instance<schema::RebuildInstance>("ruled", "old", [](auto post) { post.initSource().setType("none"); });
}
plan_result change_its_profile(scene& s) {
  auto put = message<schema::ProfilePut>::make([&](schema::ProfilePut::Builder p) {
    fill(p.initConfig(static_cast<unsigned>(s.of.bad.config.size())), s.of.bad.config);
    fill(p.initDevices(static_cast<unsigned>(s.of.bad.devices.size())), s.of.bad.devices);
  });
  return s.ask_for(role::resources,
                   resource_request("profile", change_verb::UPDATE, {"extra"}, put, scene::head("default")));
}
plan_result change_its_project(scene& s, bool ruled) {
  auto config = ruled ? s.of.project : config_map{{"user.a", "b"}};
  auto put = message<schema::ProjectPut>::make(
      [&](schema::ProjectPut::Builder p) { fill(p.initConfig(static_cast<unsigned>(config.size())), config); });
  return s.ask_for(role::resources,
                   resource_request("project", change_verb::UPDATE, {"free"}, put, scene::head("default")));
}

struct way {
  const char* name;
  plan_result (*go)(scene& s);
  bool takes = true; // of the limits
};
constexpr way ways[] = {
    {"create", create},
    {"copy", copy},
    {"receive from another server", receive},
    {"receive a snapshot", receive_snapshot, false},
    {"import a backup", import},
    {"import a backup's snapshot", import_snapshot, false},
    {"PUT", replace},
    {"PATCH", patch},
    {"restore a snapshot", restore},
    {"move from another project", move},
    {"rename", rename, false},
    {"rebuild", rebuild, false},
    {"change a profile", change_its_profile},
};

constexpr way ways_of_snapshots[] = {
    {"take a snapshot", take_snapshot},
    {"copy with snapshots", copy},
    {"receive a snapshot", receive_snapshot},
    {"import a backup's snapshot", import_snapshot},
    {"move from another project with snapshots", move},
};

std::string sentence_for(const rule& of, const std::string& project) {
  auto out = of.sentence;
  return out.replace(out.find("PROJECT"), std::string_view{"PROJECT"}.size(), project);
}

void check_way(const way& way, scene& free, scene& ruled) {
  INFO(way.name << ": " << ruled.of.sentence);
  auto allowed = way.go(free), refused = way.go(ruled);
  if (!allowed) FAIL_CHECK(allowed.error().message);
  REQUIRE_FALSE(refused);
  CHECK_THAT(refused.error().message, has_text(sentence_for(ruled.of, "ruled")));
}

} // namespace

TEST_CASE("Every way to change an instance keeps to each rule of its project, and is refused in the same words") {
  for (auto& rule : rules()) {
    scene free{rule, false}, ruled{rule, true};
    for (auto& way : ways)
      if (way.takes || !rule.is_sum) check_way(way, free, ruled);
  }
}

TEST_CASE("No way brings a snapshot into a project that allows none") {
  const rule none{{{"restricted", "true"}}, {}, {}, "Project \"PROJECT\" does not allow snapshots"};
  scene free{none, false}, ruled{none, true};
  for (auto& way : ways_of_snapshots) check_way(way, free, ruled);
}

TEST_CASE("A project does not get a rule that one of its instances breaks") {
  for (auto& rule : rules()) {
    INFO(rule.sentence);
    scene s{rule, false};
    CHECK(change_its_project(s, false));
    auto refused = change_its_project(s, true);
    REQUIRE_FALSE(refused);
    CHECK_THAT(refused.error().message, has_text(sentence_for(rule, "free")));
  }
}
