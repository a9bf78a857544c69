#include "backends/storage/dir/shared_folder.hpp"
#include "backends/storage/pool_volumes.hpp"
#include "backends/storage/shared_volumes.hpp"
#include "backends/storage/volume_labels.hpp"
#include "runtime/base/io.hpp"
#include "tests/backends/storage/pool_fixture.hpp"
#include "tests/support/scratch.hpp"

#include <filesystem>
#include <fstream>

using namespace troupe;

namespace {

/// One member's pool in the folder.
struct member_pool : pool_fixture {
  explicit member_pool(const scratch_folder& share)
      : pool_fixture{"dir", {{"source", share.path()}, {"dir.shared", "true"}}} {
    must(driver->create());
  }
  std::string holder() const { return std::string{get(settings, holder_key)}; }
  const shared_volumes& shared() const { return *driver->shared(); }
};

} // namespace

TEST_CASE("a volume of a shared pool changes hands whole, without its image", "[storage]") {
  scratch_folder share;
  member_pool lost{share}, heir{share}, next{share};
  lost.add_image(image);
  must(lost.driver->clone_volume(image, c1));
  must(lost.driver->labels().write(c1, "its label"));
  CHECK(must(heir.driver->list()).empty());
  must(heir.shared().check_takeover({lost.holder()}, c1));
  for (int times = 0; times < 2; ++times) must(heir.shared().take_over({lost.holder()}, c1));
  CHECK(fault_of(lost.driver->use(c1)) == fault::not_found);
  must(lost.driver->destroy_volume(c1));
  must(lost.driver->destroy_volume(image));
  CHECK(heir.driver->labels().read(c1) == "its label");
  must(next.shared().take_over({lost.holder(), heir.holder()}, c1));
  CHECK(read_text(in(*next.driver, c1) + "/rootfs/hello") == "from the image");
}

TEST_CASE("a takeover is refused where the volume cannot be seen, or its name is taken", "[storage]") {
  scratch_folder share, elsewhere;
  member_pool lost{share}, heir{share}, apart{elsewhere};
  CHECK(fault_of(heir.shared().check_takeover({lost.holder()}, c1)) == fault::not_found);
  must(lost.driver->create_volume(c1));
  CHECK(fault_of(apart.shared().check_takeover({lost.holder()}, c1)) == fault::not_found);
  CHECK(fault_of(heir.shared().check_takeover({"../" + lost.holder()}, c1)) == fault::not_found);
  must(heir.driver->create_volume(c1));
  CHECK(fault_of(heir.shared().check_takeover({lost.holder()}, c1)) == fault::already_exists);
}

TEST_CASE("a member's part of a shared pool goes with it, and no other", "[storage]") {
  scratch_folder share;
  member_pool goes{share}, stays{share};
  must(stays.driver->create_volume(c1));
  must(goes.reopened(goes.settings)->destroy());
  CHECK(count_in(share.path()) == 1);
  CHECK(stays.reopened(stays.settings)->shared() != nullptr);
  CHECK(fault_of(stays.driver->judge_change(stays.settings, {{"dir.shared", "false"}})) == fault::invalid);
  CHECK(fault_of(goes.reopened({})->complete({{"dir.shared", "true"}})) == fault::invalid);
  CHECK_FALSE(must(goes.reopened({})->complete({{std::string{holder_key}, stays.holder()}})).contains(holder_key));
}

TEST_CASE("a volume is destroyed as a twin only if another member has the same disk") {
  namespace fs = std::filesystem;
  troupe::test::scratch share;
  const std::string own = share.path + "/a/disks/v/root.img", other = share.path + "/b/disks/v/root.img";
  for (const auto* path : {"/a/disks/v", "/b/disks/v", "/a/.incomplete", "/a/.trash"})
    fs::create_directories(share.path + path);
  troupe::shared_folder folder{"pool", share.path, "a"};
  auto content_after = [&](const char* keeper) {
    REQUIRE(folder.destroy_twin("b", keeper, {"disks", "v"}));
    return troupe::read_whole_file(other).value_or("destroyed");
  };
  std::ofstream{other} << "data";
  CHECK(content_after("b") == "data");
  CHECK(content_after("a") == "data");
  fs::copy_file(other, own);
  CHECK(content_after("a") == "data");
  fs::remove(own);
  fs::create_hard_link(other, own);
  CHECK(content_after("a") == "destroyed");
  CHECK(troupe::read_whole_file(own).value() == "data");
}

TEST_CASE("a member's directory is removed although its parent vanishes meanwhile", "[storage]") {
  namespace fs = std::filesystem;
  troupe::test::scratch share;
  fs::create_directories(share / "own/volume");
  const auto parent_vanishes_with_it = share / "own/../own";
  CHECK(fault_of(remove_pool_directory(parent_vanishes_with_it)) == fault::backend_failed);
  CHECK(fs::remove(share / "own/volume"));
  CHECK(remove_pool_directory(parent_vanishes_with_it));
  CHECK_FALSE(fs::exists(share / "own"));
}
