#include "actors/storage/volume_owner.hpp"

#include "actors/operations/operation_record.hpp"
#include "actors/operations/saga.hpp"
#include "tests/actors/fakes.hpp"

#include <fstream>
#include <random>

using namespace troupe;

namespace {

const volume_id a{"containers", "a"}, b{"containers", "b"};

/// A dir pool, and the records and operations that there are.
struct owner_scene {
  folder disk;
  std::unique_ptr<store> db = open_db(disk.path);
  std::unique_ptr<storage_driver> driver =
      make_storage_driver("dir", {"p", disk.path + "/pool", disk.path + "/disks"}, {});

  owner_scene() {
    REQUIRE(driver->complete({}));
    REQUIRE(driver->create());
  }
  volume_work by(const std::string& operation, bool recovered = false) {
    return {*db, "p", *driver, operation, recovered};
  }
  bool commit(const std::vector<troupe::write>& writes, const std::vector<condition>& conditions = {}) {
    batch change;
    change.writes = writes;
    change.conditions = conditions;
    return db->commit(std::span{&change, 1}).front().has_value();
  }
  void journal(const std::string& operation, std::string_view phase) {
    REQUIRE(commit({{table::journal, operation, phase.empty() ? std::nullopt : std::optional{std::string{phase}}}}));
  }
  /// An operation whose commit is done, and which will destroy that instance's volume.
  static std::vector<troupe::write> deletion(const std::string& operation, const std::string& name) {
    saga plan;
    plan.head = std::make_shared<header>();
    plan.after = {{"volume.destroy", {{"pool", "p"}, {"volume", name}}}};
    batch out;
    add_writes(out, make_record(plan, operation, ""), journal_committed);
    return out.writes;
  }
  /// An operation that has failed, and that could not undo what it had done.
  static troupe::write failure(const std::string& operation) {
    saga plan;
    plan.head = std::make_shared<header>();
    return put(table::operations, operation,
               in_state(make_record(plan, operation, ""), schema::Operation::State::UNKNOWN));
  }
  static troupe::write record(const std::string& name, const std::string& who) {
    return put(table::instances, "default/" + name, message<schema::InstanceSpec>::make([&](auto spec) {
                 spec.setName(name);
                 spec.setProject("default");
                 spec.setPool("p");
                 spec.setDescription(who);
               }));
  }
  outcome<void> make(const std::string& operation, const volume_id& volume, const std::string& who = "new") {
    return take_name(by(operation), volume, [&](auto& id) {
      return driver->fill_volume(id, [&](new_volume& into) -> outcome<void> {
        auto& directory = into.directory();
        std::ofstream{directory + "/who"} << who;
        return {};
      });
    });
  }
  outcome<void> rename(const std::string& operation, const volume_id& from, const volume_id& to) {
    return take_name(by(operation), to, [&](auto& id) { return driver->rename_volume(from, id); });
  }
  std::string who(const volume_id& volume) {
    std::string text;
    std::ifstream{disk.path + "/pool/" + volume.kind + '/' + volume.name + "/who"} >> text;
    return text;
  }
};

fault fault_of(const outcome<void>& done) {
  REQUIRE_FALSE(done);
  return done.error().code;
}

} // namespace

TEST_CASE("A creation that is undone leaves the volume that was renamed to its name") {
  owner_scene s;
  REQUIRE(s.make("old", a, "precious"));
  REQUIRE(s.commit({s.record("a", "precious")}));
  s.journal("renaming", journal_running);
  REQUIRE(s.rename("renaming", a, b));
  CHECK(fault_of(s.make("creating", b)) == fault::already_exists);
  CHECK(undo_making(s.by("creating"), b));
  CHECK(s.who(b) == "precious");
  CHECK(s.rename("renaming", a, b)); // a repeat
  CHECK(undo_renaming(s.by("renaming"), a, b));
  CHECK(undo_renaming(s.by("renaming"), a, b));
  CHECK(s.who(a) == "precious");
}

TEST_CASE("A renaming that failed takes nothing back") {
  owner_scene s;
  REQUIRE(s.make("old", a, "precious"));
  REQUIRE(s.commit({s.record("a", "precious")}));
  s.journal("creating", journal_running);
  REQUIRE(s.make("creating", b, "other"));
  CHECK(fault_of(s.rename("renaming", a, b)) == fault::already_exists);
  CHECK(undo_renaming(s.by("renaming"), a, b));
  CHECK(s.who(a) == "precious");
  CHECK(s.who(b) == "other");
}

TEST_CASE("A name is not free while the instance that has it is being renamed") {
  owner_scene s;
  REQUIRE(s.make("old", a, "precious"));
  REQUIRE(s.commit({s.record("a", "precious")}));
  s.journal("creating", journal_running);
  REQUIRE(s.rename("renaming", a, b));
  CHECK(fault_of(s.make("creating", a)) == fault::already_exists);
  CHECK(s.who(a).empty());
  REQUIRE(s.driver->create_volume({a.kind, a.name, "creating"})); // as if it had looked before there was the record
  CHECK(undo_renaming(s.by("renaming"), a, b));                   // before the creation is undone
  CHECK(s.who(a) == "precious");
  CHECK(undo_making(s.by("creating"), a));
  CHECK(s.who(a) == "precious");
}

TEST_CASE("A renaming that is undone leaves the volume that another one has brought to its name") {
  owner_scene s;
  const volume_id c{"containers", "c"};
  REQUIRE(s.make("old", a, "first"));
  REQUIRE(s.make("older", c, "second"));
  REQUIRE(s.commit({s.record("a", "first"), s.record("c", "second")}));
  REQUIRE(s.rename("renaming", a, b));
  saga plan;
  plan.head = std::make_shared<header>();
  plan.before = {{"volume.rename", {{"pool", "p"}, {"from", "c"}, {"to", "a"}}}};
  batch running;
  add_writes(running, make_record(plan, "following", ""), journal_running);
  REQUIRE(s.commit(running.writes));
  CHECK(fault_of(s.rename("following", c, a)) == fault::already_exists);
  CHECK(s.who(c) == "second");
  REQUIRE(s.driver->rename_volume(c, {a.kind, a.name, "following"})); // as if it had looked before there was the record
  CHECK(fault_of(undo_renaming(s.by("renaming"), a, b)) == fault::already_exists);
  CHECK(undo_renaming(s.by("following"), c, a));
  CHECK(undo_renaming(s.by("renaming"), a, b));
  CHECK(s.who(a) == "first");
  CHECK(s.who(c) == "second");
}

TEST_CASE("What follows a commit leaves what was made anew since") {
  owner_scene s;
  REQUIRE(s.make("old", a, "old"));
  REQUIRE(s.commit(s.deletion("deleting", "a")));
  SECTION("by an operation that has not ended") {
    s.journal("creating", journal_running);
    REQUIRE(s.make("creating", a, "new")); // in the place of what nobody has any more
  }
  SECTION("by one that has") {
    REQUIRE(s.make("created", a, "new"));
    REQUIRE(s.commit({s.record("a", "new")}));
  }
  CHECK(destroy_forgotten(s.by("deleting"), a));
  CHECK(s.who(a) == "new");
}

TEST_CASE("A new instance does not take the place of a volume that no record knows") {
  owner_scene s;
  REQUIRE(s.make("of later records", a, "precious"));
  s.journal("creating", journal_running);
  auto refused = s.make("creating", a);
  CHECK(fault_of(refused) == fault::already_exists);
  CHECK(refused.error().message.find("storage-pools/p/containers/a") != std::string::npos);
  CHECK(undo_making(s.by("creating"), a));
  CHECK(s.who(a) == "precious");
}

TEST_CASE("A new instance takes the place of what a failed operation has left") {
  owner_scene s;
  REQUIRE(s.make("failed", a, "left"));
  REQUIRE(s.commit({s.failure("failed")}));
  CHECK(s.make("creating", a));
  CHECK(s.who(a) == "new");
}

TEST_CASE("A volume takes the place of another once") {
  owner_scene s;
  const volume_id copy{"containers", "a.copy"};
  REQUIRE(s.make("old", a, "old"));
  REQUIRE(s.make("restoring", copy, "restored"));
  SECTION("of an instance") {
    REQUIRE(s.commit({s.record("a", "old")}));
    for (int time = 0; time < 2; ++time) {
      CHECK(replace_volume(s.by("restoring"), a, copy));
      CHECK(s.who(a) == "restored");
    }
  }
  SECTION("of one that is gone") {
    CHECK(replace_volume(s.by("restoring"), a, copy));
    CHECK(s.who(a) == "old"); // whoever's that is
    CHECK(s.who(copy).empty());
  }
}

TEST_CASE("What a release without marks has begun is undone by what the records say") {
  owner_scene s;
  auto unmarked = [&](const volume_id& volume) {
    return s.driver->fill_volume(volume, [](new_volume& into) -> outcome<void> {
      auto& directory = into.directory();
      std::ofstream{directory + "/who"} << "unmarked";
      return {};
    });
  };
  REQUIRE(unmarked(b));
  CHECK(undo_making(s.by("creating"), b)); // begun by this daemon: it would bear a mark
  CHECK(s.who(b) == "unmarked");
  SECTION("a creation") {
    CHECK(undo_making(s.by("creating", true), b));
    CHECK(s.who(b).empty());
  }
  SECTION("a creation that met another's volume") {
    REQUIRE(s.commit({s.record("b", "unmarked")}));
    CHECK(undo_making(s.by("creating", true), b));
    CHECK(s.who(b) == "unmarked");
  }
  SECTION("a renaming") {
    REQUIRE(s.commit({s.record("a", "unmarked")}));
    CHECK(undo_renaming(s.by("renaming", true), a, b));
    CHECK(s.who(a) == "unmarked");
  }
}

TEST_CASE("A pool is vacated of what nobody uses") {
  owner_scene s;
  REQUIRE(s.driver->create_volume({"images", std::string(64, '1')}));
  REQUIRE(s.make("old", a));
  REQUIRE(s.commit({s.record("b", "")}));
  REQUIRE(s.make("older", {"snapshots", "5678"}));
  REQUIRE(s.commit({s.failure("old"), s.failure("older")}));
  CHECK(vacate_pool(s.by("deleting"), false));
  CHECK(s.driver->list()->empty());
  REQUIRE(s.driver->create_volume(b)); // of a release without marks, or by hand
  CHECK(fault_of(vacate_pool(s.by("deleting"), true)) == fault::in_use);
}

TEST_CASE("A pool does not go while something lies in it whose record was lost") {
  owner_scene s;
  REQUIRE(s.make("of lost records", a, "precious"));
  auto refused = vacate_pool(s.by("deleting"), false);
  CHECK(fault_of(refused) == fault::in_use);
  CHECK(refused.error().message.find("containers/a, which is not in the database") != std::string::npos);
  CHECK(s.who(a) == "precious");
  REQUIRE(s.commit(s.deletion("deleting it", "a")));
  CHECK(vacate_pool(s.by("deleting"), false));
  CHECK(s.driver->list()->empty());
}

TEST_CASE("What is being deleted is not lost, with and without a mark") {
  owner_scene s;
  REQUIRE(s.make("old", a));
  REQUIRE(s.driver->create_volume(b));
  for (auto& volume : {a, b}) {
    CHECK(is_lost(s.db->read(), "p", *s.driver, volume));
    REQUIRE(s.commit(s.deletion("deleting " + volume.name, volume.name)));
    CHECK_FALSE(is_lost(s.db->read(), "p", *s.driver, volume));
  }
}

namespace {

/// Creations, renames and deletions of few names, a call of each at a time in an order that chance has chosen.
class crowd {
public:
  crowd(owner_scene& s, unsigned seed) : s_{s}, dice_{seed} {}

  void run(int operations) {
    std::vector<std::function<bool()>> at_work;
    for (; operations > 0 || !at_work.empty();) {
      if (operations > 0 && (at_work.empty() || roll(3) == 0)) {
        --operations;
        at_work.push_back(begin());
        continue;
      }
      auto next = at_work.begin() + roll(static_cast<int>(at_work.size()));
      if (!(*next)()) at_work.erase(next);
    }
  }
  /// Each instance has its own volume, and nobody else has one.
  void check() {
    size_t instances = 0;
    s_.db->read().scan(table::instances, "", [&](std::string_view, std::string_view bytes) {
      ++instances;
      message<schema::InstanceSpec>::from_bytes(bytes).read([&](auto spec) {
        INFO(text(spec.getName()));
        CHECK(s_.who({"containers", text(spec.getName())}) == text(spec.getDescription()));
      });
      return true;
    });
    CHECK(s_.driver->list()->size() == instances);
  }

private:
  int roll(int sides) { return static_cast<int>(dice_() % static_cast<unsigned>(sides)); }
  std::string name() { return std::string(1, static_cast<char>('a' + roll(3))); }
  static std::string key(const std::string& name) { return "default/" + name; }
  condition as_it_is(const std::string& name) { return unchanged(s_.db->read(), table::instances, key(name)); }
  bool is_there(const std::string& name) { return s_.db->read().get(table::instances, key(name)).has_value(); }
  bool end(const std::string& id) { return s_.journal(id, ""), false; }

  /// What is left to be done, a call for each step; false: it is over.
  std::function<bool()> begin() {
    auto id = "op" + std::to_string(++count_);
    auto from = name(), to = name();
    bool exists = is_there(from), goes = exists && roll(2) == 0, moves = exists && !goes;
    bool refused = !(exists ? busy_ : reserved_).insert(from).second;
    if (!refused && moves && (from == to || is_there(to))) refused = busy_.erase(from) > 0;
    if (refused) return [] { return false; };
    if (goes) return deletion(id, from);
    s_.journal(id, journal_running);
    return moves ? renaming(id, from, to) : creation(id, from);
  }
  std::function<bool()> creation(const std::string& id, const std::string& name) {
    return [=, this, step = 0, good = false]() mutable {
      volume_id volume{"containers", name};
      if (step++ == 0) return good = s_.make(id, volume, id).has_value(), true;
      if (step == 2 && good && roll(4) > 0 &&
          s_.commit({s_.record(name, id), erase(table::journal, id)}, {absent(table::instances, key(name))}))
        return reserved_.erase(name), false;
      if (step == 2) return true;
      CHECK(undo_making(s_.by(id), volume));
      return reserved_.erase(name), end(id);
    };
  }
  std::function<bool()> renaming(const std::string& id, const std::string& from, const std::string& to) {
    auto before = as_it_is(from);
    auto who =
        message<schema::InstanceSpec>::from_bytes(*before.value).read([](auto s) { return text(s.getDescription()); });
    return [=, this, step = 0, good = false]() mutable {
      volume_id old{"containers", from}, now{"containers", to};
      if (step++ == 0) return good = s_.rename(id, old, now).has_value(), true;
      if (step == 2 && good && roll(4) > 0 &&
          s_.commit({s_.record(to, who), erase(table::instances, key(from)), erase(table::journal, id)},
                    {before, absent(table::instances, key(to))}))
        return busy_.erase(from), false;
      if (step == 2) return true;
      auto undone = undo_renaming(s_.by(id), old, now);
      INFO((undone ? "" : undone.error().message));
      CHECK(undone);
      return busy_.erase(from), end(id);
    };
  }
  std::function<bool()> deletion(const std::string& id, const std::string& name) {
    return [=, this, step = 0]() mutable {
      if (step++ == 0) {
        auto writes = s_.deletion(id, name);
        writes.push_back(erase(table::instances, key(name)));
        REQUIRE(s_.commit(writes, {as_it_is(name)}));
        busy_.erase(name); // who creates it anew does not wait
        return true;
      }
      CHECK(destroy_forgotten(s_.by(id), {"containers", name}));
      return step < 3 || end(id); // twice, as after a crash
    };
  }

  owner_scene& s_;
  std::minstd_rand dice_;
  std::set<std::string> busy_;     // one change of each instance after the other
  std::set<std::string> reserved_; // one creation of each name
  int count_ = 0;
};

} // namespace

TEST_CASE("Whatever happens at once, each instance keeps its own volume") {
  auto* given = std::getenv("TROUPE_SEED");
  auto seed = given ? static_cast<unsigned>(std::stoul(given)) : std::random_device{}();
  for (unsigned round = 0; round < 8; ++round) {
    INFO("TROUPE_SEED=" << seed + round);
    owner_scene s;
    crowd all{s, seed + round};
    all.run(60);
    all.check();
  }
}
