#include "cli/init/preseed.hpp"
#include "cli/list/output.hpp"
#include "cli/remote/configuration.hpp"
#include "cli/remote/yaml_reader.hpp"
#include "cli/yaml/typed_yaml.hpp"
#include "tests/support/catch.hpp"

#include <nlohmann/json.hpp>
#include <sstream>
#include <yaml-cpp/yaml.h>

using namespace troupe;
using nlohmann::json;

namespace {

/// A map of maps, as the reader of `edit` and preseeds returns it, and as that of `launch` and remotes does.
std::vector<outcome<json>> read_by_both(const std::string& text) {
  constexpr typed_yaml reader{"Line "};
  auto typed = reader.document(text).and_then(
      [&](const YAML::Node& root) { return reader.value(root, yaml_shape::map_of_maps, "devices"); });
  return {typed, yaml_to_json(text, "The text")};
}

} // namespace

TEST_CASE("YAML merge keys follow the order of the specification", "[cli][yaml]") {
  const std::string anchors = "a: &a {x: a, y: a}\nb: &b {y: b, z: b}\nc: &c {<<: *a, y: c}\n";
  auto [text, expected] = GENERATE(table<std::string, std::string>({
      {"m: {<<: *a}", R"({"x": "a", "y": "a"})"},
      {"m:\n  <<: *a\n  y: own\n", R"({"x": "a", "y": "own"})"},
      {"m:\n  y: own\n  <<: *a\n", R"({"x": "a", "y": "own"})"},
      {"m: {<<: [*a, *b]}", R"({"x": "a", "y": "a", "z": "b"})"},
      {"m: {<<: [*b, *a]}", R"({"x": "a", "y": "b", "z": "b"})"},
      {"m: {<<: [*c, *a]}", R"({"x": "a", "y": "c"})"},
      {"m: {<<: *a, <<: *b}", R"({"x": "a", "y": "b", "z": "b"})"},
      {"m: {<<: {x: inline}}", R"({"x": "inline"})"},
      {"m: {!!merge <<: *a}", R"({"x": "a", "y": "a"})"},
      {"m: {\"<<\": text}", R"({"<<": "text"})"},
  }));
  CAPTURE(text);
  for (auto& read : read_by_both(anchors + text)) {
    REQUIRE(read);
    CHECK(read->at("m") == json::parse(expected));
    CHECK(read->at("a") == json{{"x", "a"}, {"y", "a"}});
    CHECK(yaml_to_json(to_yaml(*read), "The output").value() == *read);
  }
}

TEST_CASE("YAML errors name the line and the cause", "[cli][yaml]") {
  auto [text, expected] = GENERATE(table<std::string, std::string>({
      {"m:\n  <<: text\n", "ine 2: The merge key << needs a map"},
      {"m:\n  <<: [[a]]\n", "ine 2: The merge key << needs a map"},
      {"m: &m\n  <<: *m\n", "ine 2: A map is merged into itself"},
      {"m:\n\ta: b\n", "line 2 has a tab in the indentation"},
      {"m:\n  a: b\n\tc: d\n", "line 3 has a tab in the indentation"},
      {"m:\n\u00a0\u00a0a: b\n", "ine 2: The indentation has a no-break space (U+00A0)"},
      {"m:\n  a:\u00a0b\n  c: d\n", "line 2 has a no-break space (U+00A0) after \":\""},
  }));
  CAPTURE(text);
  for (auto& read : read_by_both(text)) {
    REQUIRE_FALSE(read);
    CHECK_THAT(read.error().message, has_text(expected));
  }
}

TEST_CASE("tabs and no-break spaces in YAML values are kept", "[cli][yaml]") {
  for (auto& read : read_by_both("m:\n  a: Note:\u00a0x\n  b: |\n    all:\n    \tmake\n"))
    CHECK(read.value().at("m") == json{{"a", "Note:\u00a0x"}, {"b", "all:\n\tmake\n"}});
}

TEST_CASE("repeated YAML merges do not take exponential time", "[cli][yaml]") {
  std::ostringstream text;
  text << "m0: &m0 {x: y}\n";
  for (int i = 1; i <= 60; ++i) text << 'm' << i << ": &m" << i << " {<<: [*m" << i - 1 << ", *m" << i - 1 << "]}\n";
  for (auto& read : read_by_both(text.str())) CHECK(read.value().at("m60") == json{{"x", "y"}});
}

TEST_CASE("preseeds and remotes take merge keys", "[cli][yaml]") {
  auto setup = parse_preseed("profiles:\n- &base {name: a, config: {limits.cpu: 2}}\n- {<<: *base, name: b}\n"
                             "cluster: {<<: {enabled: true}, server_name: m1}\n",
                             [](const std::string&) {});
  CHECK(setup.value().at("profiles")[1] == json{{"name", "b"}, {"config", {{"limits.cpu", "2"}}}});
  CHECK(setup.value().at("cluster") == json{{"enabled", true}, {"server_name", "m1"}});
  auto known = client_configuration::read("remotes:\n  a: &a {addr: 'unix:///a', project: web}\n"
                                          "  b: {<<: *a, addr: 'unix:///b'}\n",
                                          "/c");
  CHECK(known.value().find("b").value().project == "web");
  CHECK(known.value().find("b").value().address == "unix:///b");
}
