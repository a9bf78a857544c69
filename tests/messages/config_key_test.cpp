#include "messages/config_key.hpp"
#include "tests/support/catch.hpp"

namespace troupe {
namespace {

constexpr value_form quoting_parser{
    .json_type = "string", .words = "a token", .parse = [](std::string_view value) -> outcome<void> {
      return fail(fault::invalid, "Cannot parse " + std::string{value});
    }};

constexpr config_key widget_keys[] = {
    {"color", forms::text, "red", "Color", {.choices = "red green"}},
    {"count", forms::range<-1, 10>, "", "Count"},
    {"header.*", forms::text, "", "A header"},
    {"name", forms::text, "", "Name", {.required = true}},
    {"token", quoting_parser, "", "Token", {.secret = true}},
    {"turbo", forms::boolean, "", "Turbo", {.refused = "it is too loud"}},
};
constexpr key_table widget_table{
    .owner = "widget", .keys = widget_keys, .unsupported = "later.*", .off_values = "turbo=false"};

error widget_error(const std::string& key, const std::string& value, const key_table& table = widget_table) {
  auto checked = check_config(table, {{key, value}, {"name", "w"}});
  return checked ? error{} : checked.error();
}

} // namespace

TEST_CASE("a key pattern is a key, a prefix, or a prefix that needs a suffix") {
  for (auto key : {"a", "b", "bc", "c.", "c.x", "d.x"}) CHECK(matches_key("a b* c. d.*", key));
  for (auto key : {"", "ab", "c", "d", "d.", "a b"}) CHECK_FALSE(matches_key("a b* c. d.*", key));
}

TEST_CASE("valid, empty and user keys are accepted, and so is the off value of a refused key") {
  CHECK(check_config(
      widget_table,
      {{"name", "w"}, {"color", ""}, {"count", "-1"}, {"header.X", "y"}, {"user.a", "b\r\n"}, {"turbo", "No"}}));
  CHECK(value_or_default(widget_keys, {{"color", ""}}, "color") == "red");
  CHECK(value_or_default(widget_keys, {{"color", "green"}}, "color") == "green");
}

TEST_CASE("a config error names the key, the cause and the valid form") {
  CHECK(widget_error("colour", "red") ==
        error{fault::invalid, "Unknown configuration key of a widget: colour: did you mean \"color\"?"});
  CHECK(widget_error("color", "blue") ==
        error{fault::invalid, "Invalid value for \"color\": it must be one of: red green"});
  CHECK(widget_error("count", "11") ==
        error{fault::invalid, "Invalid value for \"count\": it must be a whole number from -1 to 10"});
  CHECK(widget_error("turbo", "true") ==
        error{fault::unsupported, "Config key \"turbo\" is not supported: it is too loud"});
  CHECK(widget_error("later.x", "") == error{fault::unsupported, "Config key \"later.x\" is not supported yet"});
  CHECK(widget_error("name", "") == error{fault::invalid, "Config key \"name\" is required"});
  CHECK(widget_error("user.a b", "x").code == fault::invalid);
}

TEST_CASE("a secret is not in the error, even if its parser quotes it") {
  CHECK(widget_error("token", "hunter2").message == "Invalid value for \"token\": it must be a token");
}

TEST_CASE("a key table can refuse user keys and empty values") {
  key_table strict{.keys = widget_keys, .user_form = nullptr, .empty_is_unset = false};
  CHECK(widget_error("user.a", "x", strict).message == "Unknown configuration key: user.a");
  CHECK(widget_error("count", "", strict).code == fault::invalid);
  CHECK(widget_error("turbo", "", strict).code == fault::unsupported);
}

} // namespace troupe
