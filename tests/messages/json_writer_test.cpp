#include "messages/instance.capnp.h"
#include "messages/json.hpp"
#include "messages/json_plan.hpp"
#include "messages/json_read.hpp"
#include "messages/json_text.hpp"
#include "tests/support/catch.hpp"

#include <nlohmann/json.hpp>
#include <random>

using namespace troupe;

TEST_CASE("a string is read back, wherever its escapes fall") {
  std::mt19937 random{66};
  for (int round = 0; round < 500; ++round) {
    std::string plain, written;
    for (auto size = random() % 700, rarity = 1 + random() % 30; plain.size() < size;)
      random() % rarity == 0 ? plain += static_cast<char>(random() % 96)
                             : plain += random() % 2 == 0 ? "\xc3\xa2" : "x";
    write_json_string(written, plain);
    REQUIRE(parse_json(written).get<std::string>() == plain);
  }
}

TEST_CASE("fields that are read in place look as they do by reflection, also in a shorter record") {
  auto full = message<schema::InstanceSpec>::make([](schema::InstanceSpec::Builder spec) {
    spec.setName("a");
    spec.setStateful(true);
    spec.setType(schema::InstanceType::VIRTUAL_MACHINE);
    spec.setCreatedAt(-1'234'567'890'120);
    spec.setProfiles({"", "["});
    spec.initConfig(2)[1].setKey("k");
    spec.initDevices(1);
  });
  full.read([](schema::InstanceSpec::Reader filled) {
    for (auto spec : {capnp::toDynamic(filled), capnp::toDynamic(schema::InstanceSpec::Reader{})}) {
      std::string direct, reflected;
      write_json_fields(direct, spec);
      for (const auto& field : json_detail::plan_of(spec.getSchema())) json_detail::write_field(reflected, spec, field);
      CHECK(direct == reflected);
    }
  });
}
