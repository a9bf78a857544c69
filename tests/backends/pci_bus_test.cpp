#include "tests/support/scratch.hpp"

#include "backends/host/device_claims.hpp"
#include "backends/host/pci_bus.hpp"
#include "runtime/base/io.hpp"

#include <fstream>

using namespace troupe;
namespace fs = std::filesystem;

namespace {

void put_file(const fs::path& path, const std::string& text) {
  fs::create_directories(path.parent_path());
  std::ofstream{path} << text << '\n';
}

/// A GPU in a sysfs of the test's own, with room for so many mediated devices of the type "small".
fs::path put_gpu(const test::scratch& sys, const std::string& address, int available) {
  fs::path path = sys / ("bus/pci/devices/" + address);
  put_file(path / "vendor", "0x10de");
  put_file(path / "device", "0x1eb8");
  put_file(path / "class", "0x030200");
  put_file(path / "mdev_supported_types/small/available_instances", std::to_string(available));
  put_file(path / "mdev_supported_types/small/create", "");
  return path;
}

} // namespace

TEST_CASE("a PCI address is understood however it is abbreviated", "[pci]") {
  for (auto* text : {"0000:0a:00.1", "0A:00.1", "a:0.1", "00000000:0A:00.1"})
    CHECK(pci_address(text) == "0000:0a:00.1");
  for (auto* text : {"", "0a:00", "0a:20.0", "0a:00.8", "../0a:00.1", "0000:0a:00.1/.."})
    CHECK_FALSE(pci_address(text));
}

TEST_CASE("a mediated device is created where there is room", "[pci]") {
  test::scratch sys;
  auto full = put_gpu(sys, "0000:01:00.0", 0);
  pci_bus bus{sys.path};
  auto gpu = bus.find("0000:01:00.0").value();
  CHECK((gpu.is_gpu() && gpu.vendor == "10de"));
  CHECK_FALSE(bus.mdev_parent(gpu, "small"));
  CHECK_FALSE(bus.mdev_parent(gpu, "large"));

  auto function = put_gpu(sys, "0000:01:00.4", 1);
  fs::create_symlink("../0000:01:00.4", full / "virtfn0");
  auto parent = bus.mdev_parent(gpu, "small").value();
  CHECK(parent.address == "0000:01:00.4");
  CHECK_FALSE(bus.create_mdev(parent, "small", "uuid")); // no kernel has answered
  CHECK(read_whole_file(function / "mdev_supported_types/small/create") == "uuid\n");

  put_file(sys / "bus/mdev/devices/uuid/remove", "");
  fs::create_symlink("../../iommu_groups/4000000", sys / "bus/mdev/devices/uuid/iommu_group");
  CHECK(bus.create_mdev(parent, "small", "uuid") == 4000000U);
  CHECK(bus.remove_mdev("uuid"));
  CHECK(read_whole_file(sys / "bus/mdev/devices/uuid/remove") == "1\n");
}

TEST_CASE("claims of devices outlive their process", "[pci]") {
  test::scratch run;
  const device_claim claim{"pci", "0000:01:00.0", {{"driver", "igb"}}, "one", "eth0"};
  REQUIRE(device_claims::open(run.path)->add({claim}));
  CHECK(device_claims::instances(run.path) == std::vector<std::string>{"one"});
  auto all = device_claims::open(run.path).value();
  REQUIRE(all.find("pci", claim.name));
  CHECK(all.find("pci", claim.name)->before == claim.before);
  CHECK(all.remove(claim));
  CHECK_FALSE(device_claims::has_any("one", run.path));
}
