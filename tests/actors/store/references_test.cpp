#include "actors/resources/resources.hpp"
#include "actors/store/references.hpp"
#include "messages/certificate.capnp.h"
#include "messages/identity.capnp.h"
#include "tests/actors/saga_stage.hpp"

#include <random>

using namespace troupe;

namespace {

using entry = troupe::write;

template <class Schema, class Fill>
entry record(table where, const std::string& key, Fill fill) {
  return put(where, key, message<Schema>::make(fill));
}
template <class List>
void set(List list, const names& words) {
  for (unsigned i = 0; i < list.size(); ++i) list.set(i, words[i]);
}

// A record of each kind, with what it names.
entry project(const std::string& name, const config_map& config = {{"features.profiles", "true"}}) {
  return record<schema::ProjectSpec>(table::projects, name, [&](schema::ProjectSpec::Builder p) {
    fill(p.initConfig(static_cast<unsigned>(config.size())), config);
  });
}
entry pool(const std::string& name) {
  return record<schema::PoolSpec>(table::pools, name, [&](auto p) { p.setName(name); });
}
entry profile(const std::string& key, const device_map& devices = {}) {
  return record<schema::ProfileSpec>(table::profiles, key, [&](schema::ProfileSpec::Builder p) {
    fill(p.initDevices(static_cast<unsigned>(devices.size())), devices);
  });
}
entry instance(const std::string& key, const names& profiles, const device_map& devices = {}) {
  return record<schema::InstanceSpec>(table::instances, key, [&](schema::InstanceSpec::Builder s) {
    s.setProject(key.substr(0, key.find('/')));
    s.setName(key.substr(key.find('/') + 1));
    s.setPool("pool");
    set(s.initProfiles(static_cast<unsigned>(profiles.size())), profiles);
    fill(s.initDevices(static_cast<unsigned>(devices.size())), devices);
  });
}
entry taken(const std::string& key, const names& profiles) {
  return record<schema::SnapshotSpec>(table::snapshots, key, [&](schema::SnapshotSpec::Builder s) {
    s.setPool("pool");
    set(s.initProfiles(static_cast<unsigned>(profiles.size())), profiles);
  });
}
entry volume(const std::string& key) {
  return record<schema::VolumeSpec>(table::custom_volumes, key, [&](auto v) { v.setPool("pool"); });
}
entry network(const std::string& name) {
  return record<schema::NetworkSpec>(table::networks, "default/" + name, [&](auto n) { n.setName(name); });
}
entry image(const std::string& key, const names& profiles) {
  return record<schema::ImageSpec>(table::images, key, [&](schema::ImageSpec::Builder i) {
    set(i.initProfiles(static_cast<unsigned>(profiles.size())), profiles);
  });
}
entry alias(const std::string& key, const std::string& target) {
  return record<schema::ImageAliasEntry>(table::aliases, key, [&](auto a) { a.setTarget(target); });
}
entry group(const std::string& name, const names& instances = {}) {
  return record<schema::AuthGroup>(table::auth_groups, name, [&](schema::AuthGroup::Builder g) {
    auto list = g.initPermissions(static_cast<unsigned>(instances.size()));
    for (unsigned i = 0; i < list.size(); ++i) {
      list[i].setEntityType("instance");
      list[i].setUrl("/1.0/instances/" + instances[i] + "?project=default");
      list[i].setEntitlement("can_view");
    }
  });
}
entry identity(const std::string& key, const names& groups) {
  return record<schema::Identity>(table::identities, key, [&](schema::Identity::Builder i) {
    set(i.initGroups(static_cast<unsigned>(groups.size())), groups);
  });
}
entry certificate(const std::string& key, const names& projects) {
  return record<schema::Certificate>(table::certificates, key, [&](schema::Certificate::Builder c) {
    set(c.initProjects(static_cast<unsigned>(projects.size())), projects);
  });
}

const device_map data_disk{{"data", {{"type", "disk"}, {"pool", "pool"}, {"source", "v"}, {"path", "/data"}}}};
const device_map card{{"eth0", {{"type", "nic"}, {"network", "n"}}}};
const device_map card_by_parent{{"eth0", {{"type", "nic"}, {"nictype", "bridged"}, {"parent", "n"}}}};

batch of(std::vector<entry> writes) { return {{}, std::move(writes), {}, {}}; }

struct realm {
  folder disk;
  std::unique_ptr<store> db = open_db(disk.path);

  explicit realm(std::vector<entry> more = {}) {
    commit({project("default"), project("q"), pool("pool")});
    commit(std::move(more));
  }
  void commit(std::vector<entry> writes) {
    auto what = of(std::move(writes));
    REQUIRE(db->commit({&what, 1}).front());
  }
  std::string judge(std::vector<entry> writes) const {
    auto good = check_references(db->read(), of(std::move(writes)));
    return good ? "" : good.error().message;
  }
};

} // namespace

TEST_CASE("a network cannot be deleted by the batch that gives it to an instance through a profile") {
  realm here{{network("n"), profile("default/p"), instance("default/c", {"p"})}};
  REQUIRE(here.judge({erase(table::networks, "default/n")}).empty());
  REQUIRE(here.judge({erase(table::networks, "default/n"), profile("default/p", card_by_parent)}) ==
          R"(Network "n" is currently in use by instance "c")");
}

TEST_CASE("what a record names is there when it is written, and does not go while it is named") {
  struct row {
    std::string words;
    entry named, user;
    bool needed = true, held = true;
  };
  auto rows = std::vector<row>{
      {"Project \"p\"", project("p"), instance("p/i", {})},
      {"Project \"p\"", project("p"), volume("p/pool/v")},
      {"Project \"p\"", project("p"), certificate("c", {"p"}), true, false}, // forgets it
      {"Profile \"a\"", profile("default/a"), instance("default/i", {"a"})},
      {"Profile \"a\"", profile("q/a"), instance("q/i", {"a"})},
      {"Profile \"a\"", profile("default/a"), image("default/f", {"a"})},
      {"Storage volume \"pool/custom/v\"", volume("default/pool/v"), instance("default/i", {}, data_disk)},
      {"Storage volume \"pool/custom/v\"", volume("default/pool/v"), profile("default/a", data_disk), false},
      {"Network \"n\"", network("n"), instance("default/i", {}, card)},
      {"Network \"n\"", network("n"), profile("default/a", card), false},
      {"Network \"n\"", network("n"), instance("default/i", {}, card_by_parent), false}, // or a link of the host
      {"Image \"f\"", image("default/f", {}), alias("default/x", "f")},
      {"Instance \"i\"", instance("default/i", {}), taken("default/i/s", {"gone"})},
      {"Instance \"i\"", instance("default/i", {}), group("g", {"i"}), true, false}, // forgets it
      {"Group \"g\"", group("g"), identity("tls/x", {"g"})},
  };
  for (auto& [words, named, user, needed, held] : rows) {
    CAPTURE(words, user.key);
    CHECK(realm{}.judge({user}) == (needed ? words + " does not exist" : ""));
    CHECK(realm{}.judge({user, named}).empty()); // both at once
    realm r{{named}};
    CHECK(r.judge({user}).empty());
    CHECK(r.judge({erase(named.where, named.key)}).empty());
    r.commit({user});
    CHECK((r.judge({erase(named.where, named.key)}).starts_with(words + " is currently in use by ")) == held);
    CHECK(r.judge({erase(named.where, named.key), erase(user.where, user.key)}).empty());
    CHECK(r.judge({erase(named.where, named.key), user}).empty() == !needed);
  }
}

TEST_CASE("a profile brings an instance what there is, and nothing else") {
  realm r{{profile("default/a"), instance("default/i", {"a"})}};
  CHECK(r.judge({profile("default/a", data_disk)}) == "Storage volume \"pool/custom/v\" does not exist");
  r.commit({volume("default/pool/v")});
  CHECK(r.judge({profile("default/a", data_disk)}).empty());
  r.commit({profile("default/a", data_disk)});
  CHECK_FALSE(r.judge({erase(table::custom_volumes, "default/pool/v")}).empty());
}

TEST_CASE("a disk of a shared profile is a volume of the instance's own project") {
  realm r{{project("own", {{"features.profiles", "false"}, {"features.storage.volumes", "true"}}),
           profile("default/a", data_disk), volume("default/pool/v")}};
  CHECK(r.judge({instance("own/i", {"a"})}) == "Storage volume \"pool/custom/v\" does not exist");
  r.commit({volume("own/pool/v")});
  r.commit({instance("own/i", {"a"})});
  CHECK_FALSE(r.judge({erase(table::custom_volumes, "own/pool/v")}).empty());
}

TEST_CASE("what an older release has left may be changed, but not made worse") {
  realm r{{instance("default/i", {"gone"})}};
  CHECK(r.judge({instance("default/i", {"gone"}, card_by_parent)}).empty());
  CHECK(r.judge({instance("default/i", {"gone", "lost"})}) == "Profile \"lost\" does not exist");
}

TEST_CASE("what is made anew is judged with the instances that an older release has left it") {
  stage s;
  const device_map root{{"root", {{"type", "disk"}, {"path", "/"}, {"pool", "pool"}}}};
  auto left = of({project("default"), project("q", {{"features.profiles", "true"}, {"restricted", "true"}}),
                  pool("pool"), instance("q/i", {"gone"}, root), instance("lost/i", {}, root)});
  REQUIRE(s.db->commit({&left, 1}).front());
  auto answer_of = [&](auto part, auto request) {
    auto actor = s.d.system.spawn([&](caf::event_based_actor* self) { return part(self, s.with); });
    s.actors.push_back(actor);
    auto out = std::make_shared<std::string>("nothing");
    s.d.system.spawn([&](caf::event_based_actor* self) {
      ask<operation_record>(self, actor, request, [out](const outcome<operation_record>& record) {
        *out = record ? "" : record.error().message;
      });
    });
    s.d.run();
    return *out;
  };
  auto head = std::make_shared<header>();
  head->project = "q";
  auto make_profile = [&](const config_map& config) {
    auto post = message<schema::ProfilesPost>::make([&](auto put) {
      put.setName("gone");
      fill(put.initConfig(static_cast<unsigned>(config.size())), config);
    });
    return answer_of(resources, resource_request("profile", change_verb::CREATE, {}, post, head));
  };
  auto make_project = [&](const config_map& config) {
    auto post = message<schema::ProjectsPost>::make([&](auto put) {
      put.setName("lost");
      fill(put.initConfig(static_cast<unsigned>(config.size())), config);
    });
    return answer_of(resources, resource_request("project", change_verb::CREATE, {}, post, head));
  };
  CHECK_THAT(make_profile({{"security.privileged", "true"}}), has_text("not allowed in project \"q\""));
  CHECK(make_profile({{"user.x", "1"}}).empty());
  CHECK_THAT(make_project({{"restricted", "true"}}), has_text("/1.0/instances/i?project=lost"));
  CHECK(make_project({}).empty());
}

TEST_CASE("who names something and who takes it away at the same time see each other") {
  auto seed = std::random_device{}();
  CAPTURE(seed);
  std::minstd_rand dice{seed};
  stage s;
  auto setup = of({project("default"), pool("pool")});
  REQUIRE(s.db->commit({&setup, 1}).front());
  auto one_of = [&](names from) { return from[dice() % from.size()]; };
  auto any = [&]() -> entry {
    auto name = "default/" + one_of({"a", "b", "c"});
    switch (dice() % 6) {
      case 0:
        return profile(name, one_of({"", "x"}).empty() ? device_map{} : data_disk);
      case 1:
        return erase(table::profiles, name);
      case 2:
        return instance(name, {one_of({"a", "b", "c"})}, one_of({"", "x"}).empty() ? device_map{} : data_disk);
      case 3:
        return erase(table::instances, name);
      case 4:
        return volume("default/pool/v");
      default:
        return erase(table::custom_volumes, "default/pool/v");
    }
  };
  size_t came = 0, refused = 0;
  for (int round = 0; round < 300; ++round) {
    for (int each = 0; each < 4; ++each) {
      auto what = std::make_shared<const batch>(of({any()}));
      s.d.system.spawn([&, what](caf::event_based_actor* self) {
        ask<void>(self, s.real_store, propose{*what}, [&](const outcome<void>& done) { ++(done ? came : refused); });
      });
    }
    s.d.run();
    for (auto& [key, bytes] : s.rows(table::instances)) {
      CAPTURE(round, key);
      auto records = s.db->read();
      message<schema::InstanceSpec>::from_bytes(bytes).read([&](schema::InstanceSpec::Reader spec) {
        for (auto name : spec.getProfiles()) REQUIRE(records.get(table::profiles, "default/" + text(name)));
        if (expand(records, spec).devices.contains("data"))
          REQUIRE(records.get(table::custom_volumes, "default/pool/v"));
      });
    }
  }
  CHECK(came > 100);
  CHECK(refused > 100);
}
