#include "tests/backends/storage/pool_fixture.hpp"

#include <atomic>
#include <csignal>
#include <fstream>
#include <sys/wait.h>
#include <thread>

using namespace troupe;

namespace {

const volume_id data{"custom", "data"};

size_t loops_of(const std::string& folder) {
  size_t count = 0;
  for (auto& entry : std::filesystem::directory_iterator{"/sys/block"})
    if (read_text(entry.path().string() + "/loop/backing_file").starts_with(folder)) ++count;
  return count;
}

} // namespace

TEST_CASE("a pool is made, found again, taken down and removed without a trace", "[storage]") {
  pool_fixture pool{FOR_EACH_DRIVER()};
  CHECK_FALSE(is_there(pool.directory()));
  CHECK(count_in(pool.scratch.path() + "/disks") == 0); // completing a config changes nothing
  must(pool.driver->create());
  must(pool.driver->create());
  CHECK(must(pool.driver->list()).empty());
  must(pool.driver->create_volume(data));
  write_text(in(*pool.driver, data) + "/kept", "kept");

  auto again = pool.reopened(pool.settings);
  must(again->open());
  must(again->open());
  CHECK(pool.scratch.mounts().size() == (pool.name == "dir" ? 0 : 1));
  CHECK(must(again->list()) == std::vector{data});
  must(again->close());
  must(again->close());
  CHECK(pool.scratch.mounts().empty());
  must(again->open());
  CHECK(read_text(in(*again, data) + "/kept") == "kept");

  CHECK(fault_of(again->destroy()) == fault::in_use);
  CHECK(read_text(in(*again, data) + "/kept") == "kept");
  must(again->destroy_volume(data));
  must(again->destroy());
  must(again->destroy());
  CHECK(pool.scratch.mounts().empty());
  CHECK_FALSE(is_there(pool.directory()));
  CHECK(count_in(pool.scratch.path() + "/disks") == 0);
  CHECK(loops_of(pool.scratch.path()) == 0);
}

TEST_CASE("destroying a pool that was never made is done at once", "[storage]") {
  pool_fixture pool{FOR_EACH_DRIVER()};
  must(pool.driver->destroy());
  CHECK_FALSE(is_there(pool.directory()));
}

TEST_CASE("volumes are made once, listed, renamed and destroyed", "[storage]") {
  pool_fixture pool{FOR_EACH_DRIVER()};
  must(pool.driver->create());
  auto& driver = *pool.driver;
  must(driver.create_volume(c1));
  CHECK(is_there(in(driver, c1) + "/rootfs"));
  write_text(in(driver, c1) + "/rootfs/file", "mine");
  must(driver.create_volume(c1));
  CHECK(read_text(in(driver, c1) + "/rootfs/file") == "mine");
  must(driver.create_volume(data));
  CHECK(count_in(in(driver, data)) == 0);
  CHECK(must(driver.use(c1)).path == in(driver, c1).path);
  CHECK(must(driver.use(c1)).lower.empty());

  must(driver.rename_volume(c1, c2));
  must(driver.rename_volume(c1, c2)); // done already
  CHECK(read_text(in(driver, c2) + "/rootfs/file") == "mine");
  must(driver.create_volume(c1));
  CHECK(fault_of(driver.rename_volume(c1, c2)) == fault::already_exists);
  CHECK(fault_of(driver.rename_volume({"containers", "none"}, {"containers", "other"})) == fault::not_found);
  CHECK(fault_of(driver.rename_volume(c1, {"custom", "c1"})) == fault::invalid);

  for (auto& id : {c1, c2, data}) {
    must(driver.destroy_volume(id));
    must(driver.destroy_volume(id));
  }
  CHECK(must(driver.list()).empty());
  CHECK(fault_of(driver.use(c1)) == fault::not_found);
  CHECK(pool.trash() >= 3);
  must(driver.empty_trash());
  must(driver.empty_trash());
  CHECK(pool.trash() == 0);
  must(driver.destroy());
}

TEST_CASE("who names a maker means that one's volume only", "[storage]") {
  pool_fixture pool{FOR_EACH_DRIVER()};
  must(pool.driver->create());
  pool.add_image(image);
  auto& driver = *pool.driver;
  auto by = [](volume_id id, std::string maker) { return id.maker = std::move(maker), id; };
  CHECK(driver.maker_of(c1).empty());
  CHECK(driver.maker_of(image) == nobody);
  SECTION("made empty") { must(driver.create_volume(by(c1, "one"))); }
  SECTION("cloned from an image") { must(driver.clone_volume(image, by(c1, "one"))); }
  SECTION("cloned from another's") {
    must(driver.create_volume(by({"containers", "c0"}, "zero")));
    must(driver.clone_volume({"containers", "c0"}, by(c1, "one")));
  }
  SECTION("filled") {
    must(driver.fill_volume(by(c1, "one"), [](new_volume& into) -> outcome<void> {
      auto& directory = into.directory();
      std::filesystem::create_directory(directory + "/rootfs");
      return {};
    }));
  }
  CHECK(driver.maker_of(c1) == "one");
  must(driver.create_volume(by(c1, "one"))); // a repeat
  CHECK(fault_of(driver.create_volume(by(c1, "two"))) == fault::already_exists);
  CHECK(fault_of(driver.clone_volume(image, by(c1, "two"))) == fault::already_exists);
  CHECK(fault_of(driver.fill_volume(by(c1, "two"), [](auto&) { return outcome<void>{}; })) == fault::already_exists);
  must(driver.destroy_volume(by(c1, "two")));
  must(driver.rename_volume(by(c1, "two"), c2));
  CHECK(driver.maker_of(c1) == "one");

  must(driver.rename_volume(c1, by(c2, "two")));
  must(driver.rename_volume(c1, by(c2, "two"))); // a repeat
  CHECK(driver.maker_of(c2) == "two");
  CHECK(fault_of(driver.rename_volume(c1, by(c2, "three"))) == fault::not_found);
  must(driver.rename_volume(by(c2, "two"), c1)); // and back
  CHECK(driver.maker_of(c1) == "two");
  must(driver.destroy_volume(by(c1, "two")));
  CHECK(driver.maker_of(c1).empty());
}

TEST_CASE("only root gets below a volume", "[storage]") {
  pool_fixture pool{FOR_EACH_DRIVER()};
  auto before = umask(0);
  must(pool.driver->create());
  must(pool.driver->create_volume(c1));
  pool.add_image(image);
  must(pool.driver->clone_volume(image, c2));
  umask(before);
  for (auto& id : {image, c1, c2}) {
    struct stat found;
    REQUIRE(stat(must(pool.driver->use(id)).folder.c_str(), &found) == 0);
    CHECK((found.st_mode & 07777) == 0700);
  }
  struct stat found;
  REQUIRE(stat((in(*pool.driver, c1) + "/rootfs").c_str(), &found) == 0);
  CHECK((found.st_mode & 07777) == 0755);
  REQUIRE(stat(pool.directory().c_str(), &found) == 0);
  CHECK((found.st_mode & 07777) == 0711);
  REQUIRE(stat((pool.directory() + (pool.is_managed() ? "/.mounts" : "/.trash")).c_str(), &found) == 0);
  CHECK((found.st_mode & 07777) == 0700);
}

TEST_CASE("an image is cloned once it is sealed", "[storage]") {
  pool_fixture pool{FOR_EACH_DRIVER()};
  must(pool.driver->create());
  auto& driver = *pool.driver;
  CHECK(fault_of(driver.clone_volume(image, c1)) == fault::not_found);
  CHECK(fault_of(driver.seal_volume(image)) == fault::not_found);
  must(driver.create_volume(image));
  CHECK_FALSE(driver.is_sealed(image));
  CHECK(fault_of(driver.clone_volume(image, c1)) == fault::wrong_state);
  CHECK(must(driver.list()) == std::vector{image});
  pool.add_image(image);
  CHECK(driver.is_sealed(image));
  must(driver.seal_volume(image));
  auto again = pool.reopened(pool.settings);
  must(again->open());
  CHECK(again->is_sealed(image));
  CHECK(fault_of(driver.rename_volume(image, {"images", "other"})) == fault::unsupported);

  must(driver.clone_volume(image, c1));
  must(driver.clone_volume(image, c1));
  auto root = must(driver.use(c1));
  CHECK(read_text((root.lower.empty() ? root.path : root.lower) + "/rootfs/hello") == "from the image");
  root = {};

  must(driver.create_volume(c2));
  CHECK(fault_of(driver.seal_volume(c2)) == fault::invalid);
  CHECK_FALSE(driver.is_sealed(c2));
  must(driver.destroy_volume(c1));
  must(driver.destroy_volume(image));
  CHECK_FALSE(driver.is_sealed(image));
  must(driver.create_volume(image));
  CHECK_FALSE(driver.is_sealed(image)); // a new one starts unsealed
  must(driver.destroy_volume(image));
  must(driver.destroy_volume(c2));
  must(driver.destroy());
}

TEST_CASE("a container is cloned with what was written to it, and apart from then on", "[storage]") {
  pool_fixture pool{FOR_EACH_DRIVER()};
  must(pool.driver->create());
  auto& driver = *pool.driver;
  must(driver.create_volume(c1));
  write_text(in(driver, c1) + "/rootfs/file", "first");
  must(driver.clone_volume(c1, c2));
  write_text(in(driver, c2) + "/rootfs/file", "second");
  CHECK(read_text(in(driver, c1) + "/rootfs/file") == "first");
  must(driver.clone_volume(c1, c2)); // exists: stays as it is
  CHECK(read_text(in(driver, c2) + "/rootfs/file") == "second");
}

TEST_CASE("a filled volume is there when it is complete", "[storage]") {
  pool_fixture pool{FOR_EACH_DRIVER()};
  must(pool.driver->create());
  auto& driver = *pool.driver;
  volume_id kept{"snapshots", "5f0c"};
  auto put = [](new_volume& into) -> outcome<void> {
    auto& directory = into.directory();
    write_text(directory + "/file", "filled");
    return {};
  };
  CHECK(fault_of(driver.fill_volume(c1, [&](new_volume& into) -> outcome<void> {
          must(put(into));
          return fail(fault::invalid, "half of it");
        })) == fault::invalid);
  CHECK_FALSE(is_there(pool.directory() + "/containers/c1"));
  for (auto& id : {c1, kept}) {
    must(driver.fill_volume(id, put));
    CHECK(read_text(in(driver, id) + "/file") == "filled");
    must(driver.fill_volume(id, [](new_volume&) -> outcome<void> { return fail(fault::internal, "asked again"); }));
  }
  must(driver.empty_trash());
  CHECK(pool.trash() == 0);
}

TEST_CASE("names that are no single path component are refused", "[storage]") {
  pool_fixture pool{FOR_EACH_DRIVER()};
  must(pool.driver->create());
  auto& driver = *pool.driver;
  auto name = GENERATE(as<std::string>{}, "", ".", "..", "a/b", "../c1", "/etc", "a\nb", "a\x7f", ".hidden", "-rf",
                       std::string("a\0b", 3), std::string(256, 'x'));
  for (auto& bad : {volume_id{"containers", name}, volume_id{name, "c1"}}) {
    CHECK(fault_of(driver.create_volume(bad)) == fault::invalid);
    CHECK(fault_of(driver.clone_volume(image, bad)) == fault::invalid);
    CHECK(fault_of(driver.clone_volume(bad, c1)) == fault::invalid);
    CHECK(fault_of(driver.rename_volume(bad, c1)) == fault::invalid);
    CHECK(fault_of(driver.rename_volume(c1, bad)) == fault::invalid);
    CHECK(fault_of(driver.seal_volume(bad)) == fault::invalid);
    CHECK(fault_of(driver.destroy_volume(bad)) == fault::invalid);
    CHECK(fault_of(driver.use(bad)) == fault::invalid);
    CHECK(fault_of(driver.usage(bad)) == fault::invalid);
    CHECK_FALSE(driver.is_sealed(bad));
  }
  CHECK(fault_of(driver.create_volume({".trash", "c1"})) == fault::invalid);
  CHECK(must(driver.list()).empty());
}

TEST_CASE("nothing is listed or made in a pool that is not up", "[storage]") {
  pool_fixture pool{FOR_EACH_DRIVER()};
  std::filesystem::create_directory(pool.directory());
  auto& driver = *pool.driver;
  CHECK(fault_of(driver.list()) == fault::wrong_state);
  CHECK(fault_of(driver.create_volume(c1)) == fault::wrong_state);
  CHECK(fault_of(driver.destroy_volume(c1)) == fault::wrong_state);
  CHECK(fault_of(driver.empty_trash()) == fault::wrong_state);
  CHECK(fault_of(driver.space()) == fault::wrong_state);
  CHECK_FALSE(driver.open());
  CHECK(count_in(pool.directory()) == (pool.is_managed() ? 2 : 0)); // its empty mount points
}

TEST_CASE("usage counts what a volume holds, and space what the pool has", "[storage]") {
  pool_fixture pool{FOR_EACH_DRIVER()};
  must(pool.driver->create());
  auto& driver = *pool.driver;
  must(driver.create_volume(c1));
  auto empty = must(driver.usage(c1));
  auto rootfs = in(driver, c1, "/rootfs");
  write_text(rootfs + "/file", std::string(1 << 20, 'x'));
  REQUIRE(link((rootfs + "/file").c_str(), (rootfs + "/again").c_str()) == 0);
  REQUIRE(symlink("/", (rootfs + "/everything").c_str()) == 0);
  unique_fd hole{open((rootfs + "/hole").c_str(), O_CREAT | O_WRONLY | O_CLOEXEC, 0600)};
  REQUIRE(ftruncate(hole.get(), 1 << 30) == 0);
  sync();
  auto grown = must(driver.usage(c1)) - empty;
  CHECK(grown >= 1 << 20);
  CHECK(grown < 2 << 20);
  auto space = must(driver.space());
  CHECK(space.total > 200u << 20);
  CHECK(space.used > 1 << 20);
  CHECK(space.used < space.total);
}

TEST_CASE("the trash is emptied of hostile trees", "[storage]") {
  pool_fixture pool{FOR_EACH_DRIVER()};
  must(pool.driver->create());
  auto& driver = *pool.driver;
  auto outside = pool.scratch.path() + "/outside";
  std::filesystem::create_directory(outside);
  write_text(outside + "/precious", "precious");
  must(driver.create_volume(c1));
  auto rootfs = in(driver, c1, "/rootfs");
  REQUIRE(symlink(outside.c_str(), (rootfs + "/link").c_str()) == 0);
  REQUIRE(mkfifo((rootfs + "/fifo").c_str(), 0) == 0);
  std::filesystem::create_directory(rootfs + "/closed");
  write_text(rootfs + "/closed/file", "x");
  REQUIRE(chmod((rootfs + "/closed").c_str(), 0) == 0);
  unique_fd here{open(rootfs.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC)};
  for (int depth = 0; depth < 1100; ++depth) { // longer than any path, deeper than there are descriptors
    REQUIRE(mkdirat(here.get(), "deep", 0700) == 0);
    here.reset(openat(here.get(), "deep", O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    REQUIRE(here);
  }
  here.reset();
  rootfs = {};
  must(driver.usage(c1));
  must(driver.destroy_volume(c1));
  must(driver.empty_trash());
  CHECK(pool.trash() == 0);
  CHECK(read_text(outside + "/precious") == "precious");
}

TEST_CASE("emptying the trash does not enter what is mounted in it", "[storage]") {
  pool_fixture pool{FOR_EACH_DRIVER()};
  must(pool.driver->create());
  auto& driver = *pool.driver;
  auto outside = pool.scratch.path() + "/outside";
  std::filesystem::create_directory(outside);
  write_text(outside + "/precious", "precious");
  must(driver.create_volume(c1));
  REQUIRE(mount(outside.c_str(), (in(driver, c1) + "/rootfs").c_str(), nullptr, MS_BIND, nullptr) == 0);
  must(driver.destroy_volume(c1));
  must(driver.create_volume(c2));
  must(driver.destroy_volume(c2));
  // btrfs deletes the whole subvolume at once, and the kernel takes the mount off it.
  if (auto emptied = driver.empty_trash(); !emptied) CHECK(emptied.error().code == fault::in_use);
  CHECK(read_text(outside + "/precious") == "precious");
  CHECK(pool.trash() <= 1);
  for (auto& place : pool.scratch.mounts())
    if (place.find("/.trash/") != place.npos) REQUIRE(umount(place.c_str()) == 0);
  must(driver.empty_trash());
  CHECK(pool.trash() == 0);
}

TEST_CASE("volumes come and go while the trash is emptied by several at once", "[storage]") {
  pool_fixture pool{FOR_EACH_DRIVER()};
  must(pool.driver->create());
  pool.add_image(image);
  std::atomic<int> failures{0};
  std::atomic<bool> busy{true};
  std::vector<std::thread> sweepers, makers;
  for (int i = 0; i < 2; ++i)
    sweepers.emplace_back([&, other = pool.reopened(pool.settings)] {
      while (busy) failures += !(pool.is_managed() ? pool.driver : other)->empty_trash();
    });
  for (int i = 0; i < 3; ++i)
    makers.emplace_back([&, i] {
      for (int round = 0; round < 15; ++round) {
        volume_id id{"containers", "c" + std::to_string(i) + '-' + std::to_string(round)};
        failures += round % 2 ? !pool.driver->create_volume(id) : !pool.driver->clone_volume(image, id);
        failures += !pool.driver->use(id);
        failures += !pool.driver->destroy_volume(id);
      }
    });
  for (auto& maker : makers) maker.join();
  busy = false;
  for (auto& sweeper : sweepers) sweeper.join();
  CHECK(failures == 0);
  CHECK(must(pool.driver->list()) == std::vector{image});
  must(pool.driver->empty_trash());
  CHECK(pool.trash() == 0);
}

TEST_CASE("killed anywhere, what is visible is complete and the rest goes with the trash", "[storage]") {
  pool_fixture pool{FOR_EACH_DRIVER()};
  must(pool.driver->create());
  pool.add_image(image);
  must(pool.driver->create_volume(data));
  for (int i = 0; i < 50; ++i) write_text(in(*pool.driver, data) + "/file" + std::to_string(i), "complete");
  for (int round = 0; round < 25; ++round) {
    auto child = fork();
    REQUIRE(child >= 0);
    if (child == 0) {
      for (int i = 0;; i = (i + 1) % 8) {
        auto n = std::to_string(i);
        (void)pool.driver->create_volume({"containers", "new" + n});
        (void)pool.driver->clone_volume(image, {"containers", "clone" + n});
        (void)pool.driver->clone_volume(data, {"custom", "copy" + n});
        (void)pool.driver->destroy_volume({"containers", "new" + n});
        (void)pool.driver->destroy_volume({"containers", "clone" + n});
        (void)pool.driver->destroy_volume({"custom", "copy" + n});
        if (i % 3 == 2) (void)pool.driver->empty_trash();
      }
    }
    usleep(static_cast<useconds_t>(3000 + round * 977));
    kill(child, SIGKILL);
    REQUIRE(waitpid(child, nullptr, 0) == child);
    pool.restart();
    for (auto& id : must(pool.driver->list())) {
      INFO(id.kind << '/' << id.name);
      auto root = must(pool.driver->use(id));
      if (id.name.starts_with("new")) CHECK(is_there(root.path + "/rootfs"));
      if (id.name.starts_with("clone"))
        CHECK(read_text((root.lower.empty() ? root.path : root.lower) + "/rootfs/hello") == "from the image");
      if (!root.upper.empty()) CHECK((is_there(root.upper) && is_there(root.work) && is_there(root.path)));
      if (id.kind == "custom")
        for (int i = 0; i < 50; ++i) CHECK(read_text(root.path + "/file" + std::to_string(i)) == "complete");
      if (id != image && id != data) must(pool.driver->destroy_volume(id));
    }
  }
  must(pool.driver->empty_trash());
  CHECK(pool.trash() == 0);
  CHECK(must(pool.driver->list()).size() == 2);
}

TEST_CASE("a pool killed while it was made or removed is made or removed again", "[storage]") {
  auto driver_name = FOR_EACH_DRIVER();
  for (int round = 0; round < 8; ++round) {
    pool_fixture pool{driver_name};
    auto child = fork();
    REQUIRE(child >= 0);
    if (child == 0)
      for (;;) (void)pool.driver->create(), (void)pool.driver->destroy();
    usleep(static_cast<useconds_t>(1000 + round * 9973));
    kill(child, SIGKILL);
    REQUIRE(waitpid(child, nullptr, 0) == child);
    if (round % 2) must(pool.driver->create());
    must(pool.driver->destroy());
    CHECK(pool.scratch.mounts().empty());
    CHECK_FALSE(is_there(pool.directory()));
    CHECK(count_in(pool.scratch.path() + "/disks") == 0);
  }
}

TEST_CASE("a snapshot keeps what its container had, and a copy of it can be written", "[storage]") {
  pool_fixture pool{FOR_EACH_DRIVER()};
  must(pool.driver->create());
  pool.add_image(image);
  must(pool.driver->clone_volume(image, c1));
  auto written = [&](const volume_id& id) { return in(*pool.driver, id, "/rootfs"); };
  std::filesystem::create_directories(written(c1).path);
  write_text(written(c1) + "/file", "before");
  const volume_id kept{"snapshots", "0f6a"};
  must(pool.driver->clone_volume(c1, kept));
  must(pool.driver->clone_volume(c1, kept));
  write_text(written(c1) + "/file", "after");
  CHECK(read_text(written(kept) + "/file") == "before");
  if (pool.name == "btrfs") CHECK(open((written(kept) + "/new").c_str(), O_CREAT | O_WRONLY | O_CLOEXEC, 0600) == -1);

  must(pool.driver->clone_volume(kept, c2));
  must(pool.driver->clone_volume(kept, c2));
  CHECK(read_text(written(c2) + "/file") == "before");
  write_text(written(c2) + "/new", "new");
  CHECK(must(pool.driver->use(c2)).lower == must(pool.driver->use(c1)).lower);
  must(pool.driver->destroy_volume(c1));
  must(pool.driver->destroy_volume(c2));
  if (!must(pool.driver->use(kept)).lower.empty()) CHECK(fault_of(pool.driver->destroy_volume(image)) == fault::in_use);
  must(pool.driver->destroy_volume(kept));
  must(pool.driver->destroy_volume(kept));
  must(pool.driver->destroy_volume(image));
  must(pool.driver->empty_trash());
  must(pool.driver->destroy());
}
