#pragma once

// The development build compiles the inline functions and template instances of this header once, for all programs.
#include "messages/prelude.hpp"
#include "messages/try.hpp"

#include <capnp/capability.h>
#include <capnp/dynamic.h>
#include <deque>
#include <format>
#include <fstream>
#include <future>
#include <kj/async-io.h>
#include <ranges>
#include <span>
#include <sstream>
#include <variant>

// Nothing calls these functions. They instantiate the templates that most source files use.
namespace troupe::instantiate {

template <class T>
outcome<T> result(outcome<T> one, const error& problem) {
  auto other = one;
  other = one;
  other = std::move(one);
  if (!other) return tl::unexpected{problem};
  auto value = TRY(other);
  return value;
}

template <class T>
void value(T& one) {
  result<T>(one, {});
  std::optional<T> maybe{std::in_place, one}, copy{maybe};
  maybe = copy;
  maybe = std::move(copy);
  std::vector<T> list{one, one}, other(list);
  list.push_back(one);
  list.push_back(maybe.value_or(one));
  other = list;
  other = std::move(list);
}

template <class... T>
void values(T... each) {
  (value(each), ...);
}

// Each length of a string literal is another type.
template <size_t... Length>
void json_literals(nlohmann::json& json, std::index_sequence<Length...>) {
  auto with = [&](const auto& key) { json = {{key, json.value(key, ""), json.contains(key), json[key]}}; };
  (with(*static_cast<const char(*)[Length + 1]>(static_cast<void*>(&json))), ...);
}

template <class T>
void json_value(nlohmann::json& json, T one, const std::string& key) {
  value(one);
  json = {{key, one}, {key, std::as_const(one)}, {key, T{}}};
  json = one;
  one = json.value("", one);
  one = json.value(key, T{});
  one = json.value(nlohmann::json::json_pointer{key}, T{});
  one = json.get<T>();
}

inline void json_values(nlohmann::json& json, const std::string& key) {
  auto each = [&](auto... values) { (json_value(json, values, key), ...); };
  each(key, true, 0, uint32_t{}, int64_t{}, uint64_t{}, 0.0, config_map{}, std::vector<std::string>{}, json);
  for (auto& [name, item] : json.items()) item = json.value(name, "") + json.value("/"_json_pointer, "");
  for (auto& [name, item] : std::as_const(json).items()) json[name] = item.at(name)[name][0].at(0);
  for (auto& item : json) item.push_back(item == json ? nlohmann::json::array() : nlohmann::json::object());
  if (json.contains(key) && json.find(key) != json.end() && !json.empty()) json.erase(key);
  json_literals(json, std::make_index_sequence<20>{});
  json.update(json[json.size()]);
}

inline outcome<void> containers(std::string text, std::string_view view, const std::function<outcome<void>()>& call) {
  config_map map{{text, text}};
  map[text] = text + "a" + text + 'a' + ("a" + text) + (text + text) + ('a' + text) + std::string{view};
  map[text + 'a'] = "a" + (text + (text + text));
  if (map.contains(view) || map.find(text) != map.end() || map == config_map{}) map.erase(text);
  map.emplace(text, map.at(text));
  std::map<std::string, config_map> nested;
  nested[text] = map;
  values(nested, std::map<std::string, config_map, std::less<>>{}, std::map<std::string, std::string>{});
  value(view);
  std::set<std::string> set{text};
  set.insert(text);
  if (set.contains(text)) set.insert(text.substr(text.find(view), text.rfind('a')));
  value(set);
  std::vector<std::string> list;
  list.emplace_back(view);
  list.insert(list.end(), list.begin(), list.end());
  std::ranges::sort(list);
  std::sort(list.begin(), std::ranges::find(list, text));
  text = std::format("{}{}", text, 0);
  TRY(call());
  return fail(fault::internal, std::filesystem::path{text}.string());
}

inline outcome<void> results(outcome<void> done, outcome<unique_fd> file, error problem, std::function<void()> call,
                             std::function<void(outcome<void>)> then, std::string_view view) {
  values(call, then, std::make_shared<unique_fd>(TRY(std::move(file))), std::make_shared<bool>());
  std::optional<error> maybe{problem}, other{maybe};
  other = problem;
  std::vector<unique_fd>{}.push_back(std::move(*file));
  file = unique_fd{};
  file = tl::unexpected{problem};
  done = outcome<void>{done};
  call();
  then(done);
  if (view.starts_with("") || view.ends_with(view) || view.starts_with('a') || view == "" || view == problem.message)
    view.remove_prefix(view.substr(view.find('a'), view.find(view)).find_first_not_of(""));
  return tl::unexpected{std::as_const(done).error()};
}

} // namespace troupe::instantiate
