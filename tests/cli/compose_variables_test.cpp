#include "cli/compose/dotenv.hpp"
#include "tests/support/catch.hpp"

#include <random>

using namespace troupe;

namespace {

outcome<compose::text_map> assignments_of(const std::string& text) {
  compose::variables known{{{"OUTER", "outer"}}};
  compose::text_map out;
  return compose::read_dotenv({".env", text}, out, known).map([&] { return out; });
}

std::string with_escapes(std::string_view text, std::string_view special, char escape) {
  std::string out;
  for (char c : text) out += special.find(c) == special.npos ? std::string{c} : std::string{escape, c};
  return out;
}

} // namespace

TEST_CASE("Compose variables have defaults, alternatives and demands", "[compose]") {
  compose::variables known{{{"A", "a"}, {"EMPTY", ""}, {"DOLLAR", "$A"}}};
  const compose::text_map cases{{"$A/${A}b$Ab", "a/ab"},
                                {"$$A $1 $", "$A $1 $"},
                                {"${EMPTY-x}${EMPTY:-y}", "y"},
                                {"${EMPTY+x}${EMPTY:+y}${NO+z}", "x"},
                                {"${NO:-${NO:-$A}}}", "a}"},
                                {"${A:-${NO?}}", "a"},
                                {"$DOLLAR", "$A"}};
  for (const auto& [text, result] : cases) CHECK(compose::interpolate(text, known).value() == result);
  CHECK(known.missing == std::set<std::string>{"Ab"});
  CHECK(compose::interpolate("${EMPTY:?set it}", known).error().message == "The variable EMPTY needs a value: set it");
  for (const char* text : {"${", "${}", "${A", "${A:}", "${A/b/c}", "${1}"}) CHECK(!compose::interpolate(text, known));
}

TEST_CASE("An env file has quotes, comments and references", "[compose]") {
  CHECK(
      assignments_of("\xEF\xBB\xBF# note\r\nexport A = a#b # note\r\nB='$A\n\\n' # note\nC: "
                     "\"$A\\t\\$A\"\nD=\nNO\nOUTER=own\nE=$OUTER")
          .value() ==
      compose::text_map{{"A", "a#b"}, {"B", "$A\n\\n"}, {"C", "a#b\t$A"}, {"D", ""}, {"OUTER", "own"}, {"E", "outer"}});
  CHECK(assignments_of("A=1\n\nB=\"hunter2\n").error().message == ".env: Line 3: The closing quote is missing");
  for (const char* text : {"A B=1", "=1", "A='x'y", "A=\xE9"}) CHECK(!assignments_of(text));
  std::string doubling = "A=a\n";
  for (int line = 0; line < 64; ++line) doubling += "A=$A$A\n";
  CHECK(!assignments_of(doubling));
}

TEST_CASE("Any escaped text is read back, and any other is read or refused", "[compose]") {
  const char* given = std::getenv("TROUPE_SEED");
  auto seed = given != nullptr ? std::stoul(given) : std::random_device{}();
  INFO("TROUPE_SEED=" << seed);
  std::mt19937_64 random{seed};
  constexpr std::string_view pieces[] = {"$", "${", "}",  "{", "OUTER", "n", ":", "-",  "+",
                                         "?", "\\", "\"", "'", " ",     "#", "=", "\n", "é"};
  for (int round = 0; round < 3000; ++round) {
    std::string text;
    for (auto left = random() % 12; left > 0; --left) text += pieces[random() % std::size(pieces)];
    INFO(text);
    compose::variables known{{{"V", text}}};
    REQUIRE(compose::interpolate(with_escapes(text, "$", '$') + "${NO:-$V}", known).value() == text + text);
    REQUIRE(assignments_of("A=\"" + with_escapes(text, "$\\\"", '\\') + "\"\nB=$A").value() ==
            compose::text_map{{"A", text}, {"B", text}});
    auto any = assignments_of("A=" + text);
    REQUIRE((any ? any->contains("A") : any.error().message.starts_with(".env: Line ")));
  }
}
