#include "cli/list/list.hpp"

#include "cli/list/local_time.hpp"
#include "cli/list/output.hpp"
#include "cli/list/table.hpp"
#include "cli/list/text.hpp"
#include "cli/resources/stream_images.hpp"
#include "tests/support/catch.hpp"

#include <algorithm>
#include <cstdlib>
#include <ctime>
#include <iostream>
#include <nlohmann/json.hpp>
#include <random>
#include <sstream>

using namespace troupe;
using nlohmann::json;

namespace {

std::vector<std::string> lines(const std::string& text) {
  std::vector<std::string> out;
  std::istringstream in{text};
  for (std::string line; std::getline(in, line);) out.push_back(line);
  return out;
}

/// What a command prints, with cout caught.
std::string printed(const std::function<outcome<void>()>& run) {
  std::ostringstream caught;
  auto* before = std::cout.rdbuf(caught.rdbuf());
  auto done = run();
  std::cout.rdbuf(before);
  return done ? caught.str() : "Error: " + done.error().message;
}

constexpr column instance_columns[] = {
    {'n', "NAME", [](const json& one) { return one.value("name", ""); }},
    {'s', "STATE", [](const json& one) { return one.value("status", ""); }},
    {'d', "DESCRIPTION", [](const json& one) { return one.value("description", ""); }, false},
};

const json instances = {
    {{"name", "c10"}, {"status", "RUNNING"}, {"description", "a, \"b\""}, {"expanded_config", {{"limits.cpu", "2"}}}},
    {{"name", "c2"},
     {"status", "STOPPED"},
     {"description", "x"},
     {"expanded_devices", {{"eth0", {{"network", "br"}}}}}},
};

std::string list(const std::string& format, const std::string& columns = "") {
  invocation call;
  call.values = {{"--format", format}, {"--columns", columns}};
  return printed([&] { return print_list(call, instance_columns, instances); });
}

std::string word(std::minstd_rand& dice) {
  static const char* pieces[] = {"a", "Z", " ", "ö", "中", "😀", "e\u0301", "\x1b[2J", "\t", "\xff", "\u202e", "-", "7"};
  std::string out;
  for (auto count = dice() % 40; count > 0; --count) out += pieces[dice() % std::size(pieces)];
  return out;
}

} // namespace

TEST_CASE("whatever is in its cells, a table is aligned and fits the terminal", "[cli]") {
  auto seed = static_cast<uint32_t>(std::random_device{}());
  INFO("seed " << seed);
  std::minstd_rand dice{seed};
  for (int round = 0; round < 300; ++round) {
    text_table shown{{"NAME", "STATE", "DESCRIPTION", "USED BY"}, {}};
    size_t name = 4;
    for (auto rows = dice() % 6; rows > 0; --rows) {
      shown.rows.push_back({word(dice), word(dice), word(dice), word(dice)});
      name = std::max(name, width_of(printable(shown.rows.back()[0])));
    }
    auto room = 30 + dice() % 120;
    auto text = to_text(shown, {.width_max = room});
    auto least = name + 3UL * (3 + 2); // the name is whole, the others are never wholly gone
    for (auto& line : lines(text)) {
      INFO(line);
      CHECK(width_of(line) <= std::max<size_t>(room, least));
      CHECK(printable(line) == line);
    }
    for (auto& row : shown.rows) {
      auto shown_name = printable(row[0]);
      shown_name.resize(shown_name.find_last_not_of(' ') + 1); // no line ends with blanks
      CHECK(text.find(shown_name) != std::string::npos);
    }
    auto whole = lines(to_text(shown, {}));
    for (auto& line : whole) CHECK(width_of(line) == width_of(whole[0]));
  }
}

TEST_CASE("before a cell is cut, columns without content go, and the box", "[cli]") {
  text_table shown{{"NAME", "NOTE", "STATE"}, {{"a", "", "RUNNING"}, {"b", "", "STOPPED"}}};
  CHECK(lines(to_text(shown, {.width_max = 25})).at(1) == "| NAME | NOTE | STATE   |");
  CHECK(lines(to_text(shown, {.width_max = 24})).at(1) == "| NAME | STATE   |");
  CHECK(lines(to_text(shown, {.width_max = 17})).at(1) == "a     RUNNING");
}

TEST_CASE("the last long cells are cut first, and what cannot be cut goes", "[cli]") {
  text_table shown{{"NAME", "ABOUT", "NOTE", "CREATED"},
                   {{"a-rather-long-name", "some words on it", "a long note of somebody", "2026/01/02 15:04 CET"}}};
  auto drawn = [&](size_t room) { return lines(to_text(shown, {.width_max = room})); };
  CHECK(drawn(80).at(1) == "a-rather-long-name  some words on it  a long note of some\u2026  2026/01/02 15:04 CET");
  CHECK(drawn(50).at(0) == "NAME                ABOUT             NOTE");
  CHECK(drawn(50).at(1) == "a-rather-long-name  some words on it  a long note\u2026");
  CHECK(drawn(41).at(0) == "NAME                ABOUT \u2026");
  CHECK(lines(to_text(shown, {})).at(3).find("of somebody |") != std::string::npos);
}

TEST_CASE("a text is cut between characters, and its marks stay with them", "[cli]") {
  CHECK(shortened("abc", 3) == "abc");
  CHECK(shortened("abcd", 3) == "ab\u2026");
  CHECK(shortened("中文字", 4) == "中\u2026");
  CHECK(shortened("e\u0301e\u0301e\u0301", 2) == "e\u0301\u2026");
}

TEST_CASE("a table has a rule between rows only in the form that programs know", "[cli]") {
  text_table shown{{"A"}, {{"1"}, {"2"}}};
  CHECK(to_text(shown, {}) == "+---+\n| A |\n+---+\n| 1 |\n| 2 |\n+---+\n");
  CHECK(to_table(shown.head, shown.rows) == "+---+\n| A |\n+---+\n| 1 |\n+---+\n| 2 |\n+---+\n");
  CHECK(to_text({{"A", "B"}, {{"x\ny", ""}}}, {.form = table_form::compact}) == "A  B\nx\ny\n");
}

TEST_CASE("states have colours where a terminal is, and take no room for them", "[cli]") {
  auto drawn = lines(to_text({{"NAME", "STATE"}, {{"RUNNING", "RUNNING"}}}, {.colours = true})).at(3);
  CHECK(drawn == "| RUNNING | \033[32mRUNNING\033[0m |");
}

TEST_CASE("a list has five formats", "[cli]") {
  CHECK(list("csv") == "c2,STOPPED\nc10,RUNNING\n");
  CHECK(list("csv", "d") == "\"a, \"\"b\"\"\"\nx\n");
  CHECK(list("compact") == "NAME  STATE\nc2    STOPPED\nc10   RUNNING\n");
  CHECK(json::parse(list("json")) == instances);
  CHECK(list("yaml").find("- description: \"a, \\\"b\\\"\"") == std::string::npos); // plain text needs no quotes
  CHECK(list("xml") == "Error: --format must be table, compact, csv, json or yaml, not \"xml\"");
}

TEST_CASE("columns are letters and keys", "[cli]") {
  CHECK(list("csv", "sn") == "RUNNING,c10\nSTOPPED,c2\n");
  CHECK(list("compact", "n,limits.cpu:CPU,devices:eth0.network") ==
        "NAME  CPU  eth0.network\nc2         br\nc10   2\n");
  CHECK(list("csv", "nq") == "Error: There is no column \"q\": the columns are n NAME, s STATE, d DESCRIPTION");
}

TEST_CASE("of what a server of images offers, the newest is listed", "[cli]") {
  auto version = [](const char* root, const char* sum) {
    return json{{"items",
                 {{"lxd.tar.xz",
                   {{"ftype", "lxd.tar.xz"},
                    {"size", 1},
                    {"combined_squashfs_sha256", sum},
                    {"combined_disk-kvm-img_sha256", "d"}}},
                  {root, {{"ftype", root}, {"size", 10}}},
                  {"disk.qcow2", {{"ftype", "disk-kvm.img"}, {"size", 100}}}}}};
  };
  json products{
      {"products",
       {{"debian:12:amd64",
         {{"aliases", "debian/12,debian/bookworm"},
          {"arch", "amd64"},
          {"os", "Debian"},
          {"release", "bookworm"},
          {"versions",
           {{"20240131_07:42", version("squashfs", "old")}, {"20240201_07:42", version("squashfs", "new")}}}}},
        {"odd", 7}}}};
  auto images = images_of_products(products);
  REQUIRE(images.size() == 2);
  CHECK(images[0]["fingerprint"] == "new");
  CHECK(images[0]["aliases"][1]["name"] == "debian/bookworm");
  CHECK(images[0]["architecture"] == "x86_64");
  CHECK(images[0]["size"] == 11);
  CHECK(images[0]["uploaded_at"] == "2024-02-01T00:00:00Z");
  CHECK(images[1]["type"] == "virtual-machine");
}

TEST_CASE("what steers a terminal is written as an escape in JSON and YAML", "[cli]") {
  const json odd = {{"a\u009b", "x\u202ey\x1b"}, {"b", "Größe\n"}, {"c", "0x1f"}};
  for (auto& text : {to_json_text(odd), to_yaml(odd)}) CHECK(printable(text) == text);
  CHECK(json::parse(to_json_text(odd)) == odd);
  CHECK(to_yaml(odd).find("c: \"0x1f\"") != std::string::npos);
}

TEST_CASE("moments are shown in the user's time zone", "[cli]") {
  const char* before = std::getenv("TZ");
  std::string kept = before ? before : "";
  ::setenv("TZ", "CET-1CEST,M3.5.0,M10.5.0/3", 1);
  ::tzset();
  CHECK(local_time("2026-07-01T22:04:05.123456789Z") == "2026/07/02 00:04 CEST");
  CHECK(local_time("2026-01-01T23:04:05-05:00", time_detail::seconds) == "2026/01/02 05:04:05 CET");
  CHECK(local_time("0001-01-01T00:00:00Z").empty());
  CHECK(local_time("soon") == "soon");
  before ? ::setenv("TZ", kept.c_str(), 1) : ::unsetenv("TZ");
  ::tzset();
}
