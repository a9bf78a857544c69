#include "backends/storage/volume_labels.hpp"
#include "tests/backends/storage/pool_fixture.hpp"

using namespace troupe;

TEST_CASE("a label moves with its volume, and goes with the pool", "[storage]") {
  auto name = GENERATE(as<std::string>{}, "dir", "btrfs");
  pool_fixture pool{name};
  must(pool.driver->create());
  auto labels = pool.driver->labels();
  must(pool.driver->create_volume(c1));
  CHECK_FALSE(labels.read(c1));
  must(labels.write(c1, "one"));
  must(labels.write(c1, "two"));
  must(pool.driver->rename_volume(c1, c2));
  CHECK(labels.read(c2) == "two");
  CHECK(labels.list() == std::vector<volume_id>{c2});
  must(pool.driver->destroy_volume(c2));
  must(pool.driver->empty_trash());
  must(pool.driver->destroy());
  CHECK_FALSE(is_there(pool.directory()));
}

TEST_CASE("what is no small file is no label, and a link where a folder should be keeps a pool from being used",
          "[storage]") {
  pool_fixture pool{"dir"};
  must(pool.driver->create());
  auto labels = pool.driver->labels();
  must(labels.write(c1, "one"));
  auto file = pool.directory() + "/.labels/containers/c1";
  std::filesystem::remove(file);
  std::filesystem::create_symlink("/etc/passwd", file);
  CHECK_FALSE(labels.read(c1));
  std::filesystem::remove(file);
  REQUIRE(mkfifo(file.c_str(), 0600) == 0);
  CHECK_FALSE(labels.read(c1));
  std::filesystem::remove(file);
  CHECK(fault_of(labels.write(c1, std::string(volume_labels::bytes_max + 1, 'x'))) == fault::too_large);
  CHECK_FALSE(is_there(file));
  auto kind = pool.directory() + "/.labels/containers", outside = pool.scratch.path() + "/outside";
  std::filesystem::remove_all(kind);
  std::filesystem::create_directory(outside);
  write_text(outside + "/c1", "not ours");
  std::filesystem::create_directory_symlink(outside, kind);
  CHECK_FALSE(labels.read(c1));
  CHECK_FALSE(labels.write(c1, "one"));
  labels.rename(c1, c2);
  labels.remove(c1);
  CHECK(labels.list().empty());
  CHECK(read_text(outside + "/c1") == "not ours");
  std::filesystem::remove_all(pool.directory() + "/.labels");
  std::filesystem::create_directory_symlink(pool.scratch.path(), pool.directory() + "/.labels");
  CHECK(fault_of(pool.reopened(pool.settings)->open()) == fault::corrupt);
}
