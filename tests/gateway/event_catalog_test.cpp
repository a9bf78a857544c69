#include "actors/records/event_subjects.hpp"
#include "gateway/views/event_types.hpp"
#include "messages/config_key.hpp"
#include "messages/event_catalog.hpp"
#include "messages/json.hpp"
#include "messages/resource_kinds.hpp"
#include "runtime/base/text.hpp"
#include "tests/support/catch.hpp"

#include <filesystem>
#include <fstream>

namespace troupe {
namespace {

/// TROUPE_WRITE_DOCS=1 writes the file.
void check_generated(const std::string& path, const std::string& wanted) {
  CAPTURE(path);
  auto file = std::filesystem::path{TROUPE_SOURCE} / path;
  if (std::getenv("TROUPE_WRITE_DOCS") != nullptr) std::ofstream{file} << wanted;
  std::ifstream in{file};
  bool is_current = std::string{std::istreambuf_iterator<char>{in}, {}} == wanted;
  CHECK(is_current);
}

std::string event_types_page() {
  std::string out = "# Event types\n\nThese are all actions of [lifecycle events](events.md). A field of the context "
                    "is a string unless its type is given, and any field can be absent.\n"
                    "`GET /1.0/metadata/events` and `Bus.eventTypes` return this list, which is generated from "
                    "`messages/event_types.cpp`.\n\n"
                    "| action | subject | context | meaning |\n|---|---|---|---|\n";
  for (const auto& type : event_types()) {
    std::vector<std::string> fields;
    for (auto one : type.fields())
      fields.push_back('`' + std::string{one.name} +
                       (one.type == "string" ? "`" : "` (" + std::string{one.type} + ')'));
    out += "| `" + std::string{type.action} + "` | `" + type.subject() + "` | " + joined(fields, ", ") + " | " +
           std::string{type.description} + " |\n";
  }
  return out;
}

std::string identifier_of(std::string_view name) {
  std::string out{name};
  std::ranges::replace(out, '-', '_');
  return has_word("class delete", out) ? out + '_' : out;
}

std::string event_types_header() {
  std::string out = "#pragma once\n\n#include \"event_context.hpp\"\n\n// Generated from messages/event_types.cpp, for "
                    "`event_as`.\nnamespace troupe::events {\n// clang-format off\n";
  for (const auto& type : event_types()) {
    out += "struct " + identifier_of(type.action) + " : event_context { static constexpr auto event_action = \"" +
           std::string{type.action} + "\", event_subject = \"" + type.subject() + "\";";
    for (auto one : type.fields())
      out += " auto " + identifier_of(one.name) + "() const { return " + std::string{one.type} + "_at(\"" +
             std::string{one.name} + "\"); }";
    out += " };\n";
  }
  return out + "// clang-format on\n} // namespace troupe::events\n";
}

} // namespace

TEST_CASE("docs and libraries have the event types of the catalog") {
  std::vector<std::string> rows;
  for (const auto& one : shown_event_types()) rows.push_back(to_json(one));
  check_generated("docs/reference/event-types.json", "[\n" + joined(rows, ",\n") + "\n]\n");
  check_generated("docs/reference/event-types.md", event_types_page());
  check_generated("cli/libtroupe/troupe/event_types.hpp", event_types_header());
}

TEST_CASE("the event catalog is sorted, and has the events of every kind") {
  for (const auto& type : event_types()) {
    CAPTURE(type.action);
    CHECK(find_event_type(type.action) == &type);
    CHECK(unmatchable_subjects({type.subject()}).empty());
    for (auto one : type.fields()) CHECK(has_word("string integer list", one.type));
  }
  for (const auto& row : resource_tables())
    CHECK((row.where == table::members || find_event_type(event_kind_of(row.where) + "-deleted") != nullptr));
  for (const auto& kind : resource_kinds())
    for (const auto* verb : {"-created", "-updated", kind.renamable ? "-renamed" : "-deleted"})
      CHECK(find_event_type(kind.event_prefix() + verb) != nullptr);
}

TEST_CASE("a subject that no event can match is explained") {
  CHECK(unmatchable_subjects(
            {">", "default.>", "*.*.c1.started", "_.security.*.refused", "p.operation.*.failure", "p.instance.c1.>"})
            .empty());
  auto found = unmatchable_subjects(
      {"default.instances.*.start", "default.instance.*.start", "*.*.*.explodes", "p.profile.*.crashed"});
  REQUIRE(found.size() == 4);
  CHECK(found[0].find(R"(no kind "instances": did you mean "instance")") != std::string::npos);
  CHECK(found[1].find("\"started\"") != std::string::npos);
}

} // namespace troupe
