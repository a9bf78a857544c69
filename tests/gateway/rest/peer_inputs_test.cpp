#include "gateway/rest/peer_inputs.hpp"
#include "messages/config_key.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/text.hpp"
#include "tests/support/catch.hpp"

#include <nlohmann/json.hpp>

namespace troupe {
namespace {

using nlohmann::json;

const json& api_document() {
  static const json document = json::parse(read_whole_file(TROUPE_SOURCE "/docs/reference/openapi.json").value());
  return document;
}

const json& dereferenced(const json& value) {
  return value.contains("$ref") ? api_document().at(json::json_pointer{value["$ref"].get<std::string>().substr(1)})
                                : value;
}

bool schema_has(const json& reference, std::string_view path) {
  if (path.empty()) return true;
  const auto& schema = dereferenced(reference);
  for (const char* list : {"allOf", "oneOf", "anyOf"})
    for (const auto& part : schema.value(list, json::array()))
      if (schema_has(part, path)) return true;
  if (schema.contains("items")) return schema_has(schema["items"], path);
  auto field = split(path, '.')[0];
  for (const auto& [name, part] : schema.value("properties", json::object_t{}))
    if (lower(name) == lower(field)) return schema_has(part, path.substr(std::min(field.size() + 1, path.size())));
  return false;
}

const json* documented_route(std::string_view method, std::string_view pattern) {
  const json* found = nullptr;
  for (const auto& [path, item] : api_document()["paths"].get_ref<const json::object_t&>())
    if (found == nullptr && item.contains(lower(method)) && // a literal sorts before a parameter
        std::ranges::equal(split(path, '/'), split(pattern, '/'),
                           [](auto own, auto theirs) { return own.starts_with('{') || own == theirs; }))
      found = &item[lower(method)];
  return found;
}

bool is_documented(const json& operation, std::string input) {
  if (input.starts_with("X-Incus")) input.replace(2, 5, "LXD");
  for (const auto& reference : operation["parameters"]) {
    const auto& one = dereferenced(reference);
    if (auto name = lower(one["name"].get<std::string>());
        lower(input) == (one["in"] == "query" ? '?' + name : name + ':'))
      return true;
  }
  return schema_has(operation.value("/requestBody/content/application~1json/schema"_json_pointer, json::object()),
                    input);
}

http_request request_with(const peer_input& row, std::string_view method, json value) {
  http_request out{.method = std::string{method}, .segments = {"1.0"}};
  for (auto segment : split(row.pattern, '/')) out.segments.emplace_back(segment == "*" ? "x" : segment);
  std::string name{trimmed(row.name, "?:")}, text = value.is_string() ? value.get<std::string>() : "";
  if (row.name.starts_with('?')) out.query.emplace(name, text);
  if (row.name.ends_with(':')) out.headers.emplace_back(name, text);
  for (auto fields = split(name, '.'); !fields.empty(); fields.pop_back())
    value = json::object({{fields.back(), fields.back() == "ports" ? json::array({value}) : value}});
  out.body = name == row.name ? value.dump() : "";
  return out;
}

} // namespace

TEST_CASE("each input of LXD and Incus is documented, read-only or refused") {
  auto list = read_whole_file(TROUPE_SOURCE "/tests/data/peer_api.txt").value();
  size_t inputs = 0;
  for (auto line : split_nonempty(list, '\n')) {
    if (line.starts_with('#')) continue;
    auto parts = split(line, ' ');
    std::vector<std::string> words{parts.begin(), parts.end()};
    const auto* operation = documented_route(words[0], words[1]);
    CAPTURE(words[0], words[1]);
    REQUIRE((operation == nullptr) == (words.back() == "-"));
    for (size_t i = 2; operation != nullptr && i < words.size(); ++i, ++inputs) {
      CAPTURE(words[i]);
      CHECK((is_documented(*operation, words[i]) || std::ranges::any_of(peer_inputs(), [&](auto& row) {
               return has_word(row.methods, words[0]) && "/1.0/" + std::string{row.pattern} == words[1] &&
                      (words[i] + '.').starts_with(std::string{row.name} + '.');
             })));
    }
  }
  CHECK(inputs > 500);
}

TEST_CASE("a peer's input is refused only when it has a value") {
  for (const auto& row : peer_inputs())
    for (auto method : split(row.methods, ' ')) {
      CAPTURE(method, row.pattern, row.name);
      CHECK(check_peer_inputs(request_with(row, method, "value")).has_value() ==
            (row.is != peer_input::treatment::refused));
      for (const auto& none :
           json::array({nullptr, false, "", row.harmless, json::array(), json::object({{"url", ""}})}))
        CHECK(check_peer_inputs(request_with(row, method, none)).has_value());
    }
}

} // namespace troupe
