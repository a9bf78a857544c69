#include "backends/storage/overlay_volumes.hpp"
#include "tests/backends/storage/pool_fixture.hpp"

#include <future>
#include <sys/sysmacros.h>

using namespace troupe;

TEST_CASE("flattening turns an overlay into a plain volume with the same content", "[storage][tree]") {
  const volume_id image{"images", "1234abcd"}, c1{"containers", "c1", "maker"};
  pool_fixture pool{"dir"};
  auto& driver = *pool.driver;
  must(driver.create());
  must(driver.create_volume(image));
  for (const char* name : {"/metadata.yaml", "/rootfs/kept", "/rootfs/deleted"})
    write_text(in(driver, image) + name, "image");
  must(driver.seal_volume(image));
  must(driver.clone_volume(image, c1));
  auto root = must(driver.use(c1));
  std::filesystem::create_directory(root.upper + "/rootfs");
  write_text(root.upper + "/rootfs/added", "guest");
  REQUIRE(mknod((root.upper + "/rootfs/deleted").c_str(), S_IFCHR, makedev(0, 0)) == 0);
  write_text(root.folder + "/tpm", "state");
  auto* volumes = overlay_volumes::of(driver);
  REQUIRE(volumes);
  CHECK(volumes->supports_nested_overlays());

  SECTION("at the first attempt") { must(volumes->flatten(c1)); }
  SECTION("after a crash during the copy") {
    std::filesystem::create_directories(root.folder + "/flat/rootfs/half");
    write_text(root.folder + "/metadata.yaml", "stale");
    CHECK(must(driver.use(c1)).lower == root.lower);
    must(volumes->flatten(c1));
  }
  SECTION("after a crash during the cleanup") {
    must(volumes->flatten(c1));
    std::filesystem::create_directories(root.upper + "/rootfs");
    std::filesystem::create_symlink(image.name, root.folder + "/lower");
    must(volumes->flatten(c1));
  }
  SECTION("only after another user has finished") {
    auto other = must(driver.use(c1));
    auto flattened = std::async(std::launch::async, [&] { return volumes->flatten(c1); });
    CHECK(flattened.wait_for(std::chrono::milliseconds{100}) == std::future_status::timeout);
    write_text(other.upper + "/rootfs/added", "guest");
    other = {};
    must(flattened.get());
  }
  auto plain = must(driver.use(c1));
  CHECK(plain.lower.empty());
  CHECK(read_text(plain.path + "/metadata.yaml") == "image");
  CHECK(read_text(plain.path + "/rootfs/kept") == "image");
  CHECK(read_text(plain.path + "/rootfs/added") == "guest");
  CHECK(count_in(plain.path + "/rootfs") == 2);
  CHECK(read_text(plain.folder + "/tpm") == "state");
  CHECK(count_in(plain.path) == 3);
  CHECK(driver.maker_of(c1) == "maker");
  must(driver.destroy_volume(image)); // no longer in use
}
