#include "tests/support/catch.hpp"

#include "backends/instance/qemu/config_overrides.hpp"
#include "backends/instance/qemu/cpu_placement.hpp"
#include "backends/instance/qemu/machine_memory.hpp"
#include "backends/instance/qemu/uefi_variables.hpp"
#include "runtime/base/io.hpp"

#include <random>

using namespace troupe;
using namespace troupe::qemu;

namespace {

using words = std::vector<std::string>;

outcome<words> overridden(std::string_view text) {
  words line{"qemu", "-m", "size=1G", "-device", "virtio-vga,id=screen", "-global", "a.b=1", "-global", "c.d=x,,y"};
  return parse_overrides(text).and_then([&](auto&& all) { return apply_overrides(line, all); }).map([&] {
    return line;
  });
}

/// Two nodes with two cores each, whose second threads have the higher numbers.
const std::vector<host_cpu> two_nodes{{0, 0, 0}, {1, 1, 0}, {2, 2, 1}, {3, 3, 1},
                                      {4, 0, 0}, {5, 1, 0}, {6, 2, 1}, {7, 3, 1}};

const std::string some_guid = "-12345678-1234-1234-1234-123456789abc";

std::string shipped_store() {
  auto image = read_whole_file("/usr/share/OVMF/OVMF_VARS_4M.ms.fd");
  REQUIRE(image);
  return *image;
}

} // namespace

TEST_CASE("raw.qemu.conf changes, adds and removes options", "[qemu]") {
  CHECK(overridden("[device \"qemu_gpu\"]\ndriver = \"qxl-vga\"\n")->at(4) == "driver=qxl-vga,id=screen");
  CHECK(overridden("[device \"qemu_gpu\"]")->size() == 7);
  CHECK(overridden("[global][1]\nproperty = \"e\"")->back() == "driver=c,property=e,value=x,,y");
  CHECK(overridden("[global]\n[global][1]")->size() == 5);
  CHECK(overridden("[device \"new\"]\ndriver = \"edu\"\nname = \"a,b\"")->back() == "id=new,driver=edu,name=a,,b");
  CHECK(overridden("\xef\xbb\xbf# saved on Windows\r\n[ memory ]\r\n\tslots=2\r\n")->at(2) == "size=1G,slots=2");
  CHECK(overridden("# lone CRs\r[memory]\rslots=2\r")->at(2) == "size=1G,slots=2");
  CHECK(overridden("[device \"new\"] # why\na = \"#;\" ; why\nb = x#y")->back() == "id=new,a=#;,b=x#y");
}

TEST_CASE("a mistake in raw.qemu.conf is named", "[qemu]") {
  const std::pair<const char*, const char*> rows[] = {{"a = 1", "line 1: the entry is not in a section"},
                                                      {"\n[device", "line 2: \"]\" is missing"},
                                                      {"[sandbox]", "\"sandbox\" is not supported"},
                                                      {"[memory]\nsize = \"1", "quotes"},
                                                      {"[device \"none\"]", "has no [device \"none\"]"}};
  for (auto [text, why] : rows) {
    auto refused = overridden(text);
    REQUIRE_FALSE(refused);
    CHECK_THAT(refused.error().message, Catch::Matchers::Predicate<std::string>(
                                            [part = why](auto& said) { return said.find(part) != said.npos; }, why));
  }
}

TEST_CASE("pinned vCPUs have the host's threads and nodes", "[qemu]") {
  auto placed = place_cpus(4, {0, 2, 4, 6}, {}, two_nodes);
  CHECK(placed.threads == 2);
  CHECK(placed.allowed == std::vector<std::vector<int>>{{0}, {4}, {2}, {6}});
  REQUIRE(placed.nodes.size() == 2);
  CHECK(std::pair{placed.nodes[1].host_node, placed.nodes[1].cpus} == std::pair{1, 2U});
  CHECK(place_cpus(3, {0, 1, 4}, {}, two_nodes).threads == 1);
}

TEST_CASE("vCPUs without pins are spread over the given nodes", "[qemu]") {
  const std::vector<int> first{0, 1, 4, 5}, second{2, 3, 6, 7};
  CHECK(place_cpus(3, {}, {0, 1}, two_nodes).allowed == std::vector{first, first, second});
  CHECK(place_cpus(1, {}, {1}, two_nodes).allowed == std::vector<std::vector<int>>{second});
  CHECK(place_cpus(2, {}, {}, two_nodes).allowed.empty());
}

TEST_CASE("UEFI variables are read back as they were written", "[qemu]") {
  auto image = shipped_store();
  auto all = read_uefi_variables(image);
  REQUIRE(all);
  CHECK(all->at("PK-8be4df61-93ca-11d2-aa0d-00e098032b8c").attributes == 0x27);
  std::mt19937 random{36};
  for (int round = 0; round < 20; ++round) {
    all->erase(std::next(all->begin(), static_cast<long>(random() % all->size())));
    auto name = "N\xc3\xa4me " + std::to_string(round) + some_guid;
    (*all)[name] = {std::string(1 + random() % 300, static_cast<char>(random())), 7};
    image = with_uefi_variables(image, *all).value();
    CHECK(read_uefi_variables(image) == *all);
  }
  CHECK(image.size() == shipped_store().size());
  CHECK(with_uefi_variables(image, {{"no-guid", {"x", 7}}}).error().code == fault::invalid);
  CHECK(with_uefi_variables(image, {{"Big" + some_guid, {std::string(1 << 20, 'x'), 7}}}).error().code ==
        fault::too_large);
}

TEST_CASE("a variable store that a guest has damaged is read within its bounds", "[qemu]") {
  const auto whole = shipped_store();
  std::mt19937 random{36};
  for (int round = 0; round < 300; ++round) {
    auto image = whole.substr(0, round % 10 == 0 ? 1 + random() % 20000 : whole.size());
    for (int count = 0; count < 40; ++count)
      image[random() % std::min<size_t>(image.size(), 12000)] = static_cast<char>(random());
    auto all = read_uefi_variables(image);
    size_t bytes = 0;
    for (auto& [name, variable] : all.value_or(uefi_variables{})) bytes += variable.data.size();
    CHECK((all ? bytes < image.size() : all.error().code == fault::corrupt));
  }
}

TEST_CASE("The downtime limit rises only with further passes of a migration") {
  downtime_limit limit;
  std::vector<int> limits;
  for (uint64_t passes : {1U, 3U, 4U, 4U, 40U, 41U, 42U}) {
    int before = limit.milliseconds();
    bool has_risen = limit.follow(passes);
    CHECK(has_risen == (limit.milliseconds() > before));
    limits.push_back(limit.milliseconds());
  }
  CHECK(limits == std::vector{10, 10, 30, 30, 90, 200, 200});
}
