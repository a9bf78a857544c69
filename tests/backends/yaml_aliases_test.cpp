#include "backends/image/bounded_yaml.hpp"
#include "tests/support/catch.hpp"

#include <nlohmann/json.hpp>

using namespace troupe;

namespace {

std::string yaml_read_as(const std::string& yaml, const char* member = "z") {
  auto all = json_of_yaml(yaml, "It");
  return all ? (*all)[member].dump() : all.error().message;
}

} // namespace

TEST_CASE("a YAML alias stands for the value of its anchor") {
  CHECK(yaml_read_as("a: &x [1, {b: 2}]\nz: *x") == R"(["1",{"b":"2"}])");
  CHECK(yaml_read_as("a: &x key\nb: &x other\nz: {*x : *x}") == R"({"other":"other"})");
  CHECK(yaml_read_as("z: *x") == "It has an alias without an anchor before it: *x");
  CHECK(yaml_read_as("z: &x [*x]") == "It has an alias without an anchor before it: *x");
}

TEST_CASE("YAML merge keys add what a map lacks") {
  const std::string maps = "a: &a {p: a, q: a}\nb: &b {q: b, r: b}\n";
  CHECK(yaml_read_as(maps + "z: {<<: *a, p: own}") == R"({"p":"own","q":"a"})");
  CHECK(yaml_read_as(maps + "z: {p: own, <<: *a}") == R"({"p":"own","q":"a"})");
  CHECK(yaml_read_as(maps + "z: {<<: [*b, *a]}") == R"({"p":"a","q":"b","r":"b"})");
  CHECK(yaml_read_as(maps + "c: &c {<<: *a, s: c}\nz: {!!merge <<: *c}") == R"({"p":"a","q":"a","s":"c"})");
  CHECK(yaml_read_as(maps + "z: {<<: *a}", "a") == R"({"p":"a","q":"a"})");
  CHECK(yaml_read_as("z: {<<: [x]}") == "It merges (<<) something that is not a map");
  CHECK(yaml_read_as("z: {<<: text}") == R"({"<<":"text"})");
  CHECK(yaml_read_as(yaml_of_json(nlohmann::json::parse(R"({"z":{"<<":{"p":"1"}}})"))) == R"({"<<":{"p":"1"}})");
}

TEST_CASE("YAML aliases count for the limits") {
  std::string laughs = "a0: &a0 [x, x]\n", deep = "a0: &a0 x\n", wide = "a: &a " + std::string(100'000, 'x') + "\nz:\n";
  for (int i = 1; i < 40; ++i) {
    auto anchor = 'a' + std::to_string(i) + ": &a" + std::to_string(i), alias = "*a" + std::to_string(i - 1);
    laughs.append(anchor).append(" [").append(alias).append(", ").append(alias).append("]\n");
    deep.append(anchor).append(" [").append(alias).append("]\n");
    wide += "- *a\n";
  }
  CHECK(yaml_read_as(laughs) == "It has too many values");
  CHECK(yaml_read_as(deep) == "It is nested too deep");
  CHECK(yaml_read_as(wide) == "It is too large when its aliases are expanded");
}
