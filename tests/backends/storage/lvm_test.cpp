#include "backends/storage/lvm/lvm_program.hpp"
#include "backends/storage/lvm/lvm_store.hpp"
#include "tests/support/catch.hpp"

using namespace troupe;

TEST_CASE("logical volumes are named as LXD names them", "[storage]") {
  CHECK(lvm_name_of("vg", {"containers", "web-1"}, false) == "containers_web--1");
  CHECK(lvm_name_of("vg", {"containers", "p_web-1", "snap-0"}, false) == "containers_p_web--1-snap--0");
  CHECK(lvm_name_of("vg", {"virtual-machines", "v", "s"}, true) == "virtual-machines_v-s.block");
  CHECK(lvm_name_of("vg", {"custom", "default_cd", "", true}, true) == "custom_default_cd.iso");
}

TEST_CASE("a name that LVM would refuse is not used", "[storage]") {
  for (const char* name : {"", "two words", "a_tmeta", "caf\xc3\xa9"})
    CHECK(lvm_name_of("vg", {"custom", name}, false).empty());
  CHECK_FALSE(lvm_name_of("vg", {"custom", std::string(100, 'x')}, false).empty());
  CHECK(lvm_name_of(std::string(20, 'g'), {"custom", std::string(100, 'x')}, false).empty());
}

TEST_CASE("a notice in the middle of a report of LVM is skipped", "[storage]") {
  const std::string printed = R"(  {
      "report": [
  Retrying metadata scan.
          {
              "lv": [
                  {"lv_name":"one"},
                  {"lv_name":"two"}
              ]
          }
      ]
  }
)";
  CHECK(lvm_rows(printed, "lv").value() == std::vector<config_map>{{{"lv_name", "one"}}, {{"lv_name", "two"}}});
  CHECK_FALSE(lvm_rows(printed.substr(0, printed.size() / 2), "lv"));
}

TEST_CASE("the status of a thin pool has separate numbers for data and metadata", "[storage]") {
  constexpr uint64_t chunk = 64 << 10, block = 4096;
  auto status =
      parse_thin_pool_status("3 112/1024 10/7936 - rw discard_passdown queue_if_no_space - 256", 7936 * chunk);
  CHECK(status.data_used == 10 * chunk);
  CHECK(status.data_total == 7936 * chunk);
  CHECK(status.metadata_used == 112 * block);
  CHECK(status.metadata_total == 1024 * block);
  CHECK_FALSE((status.has_failed || status.is_read_only || status.is_out_of_space || status.needs_check));
  CHECK(parse_thin_pool_status("3 1/2 2/2 - out_of_data_space discard_passdown queue_if_no_space - 0", 2)
            .is_out_of_space);
  auto damaged = parse_thin_pool_status("3 2/2 1/2 - ro discard_passdown queue_if_no_space needs_check 0", 2);
  CHECK((damaged.is_read_only && damaged.needs_check));
  CHECK(parse_thin_pool_status("Fail", 2).has_failed);
}
