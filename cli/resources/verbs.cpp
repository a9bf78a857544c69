#include "cli/resources/verbs.hpp"

#include "cli/list/output.hpp"
#include "cli/list/terminal.hpp"
#include "cli/list/text.hpp"
#include "messages/json_text.hpp"
#include "messages/try.hpp"

#include <algorithm>
#include <iostream>
#include <map>
#include <nlohmann/json.hpp>

namespace troupe {

using nlohmann::json;

namespace {

constexpr const char* each_name = "(one of the names)"; // no argument is called so

/// Images have properties where other resources have a configuration.
const char* map_of(const resource& one) {
  bool has_config = std::any_of(one.writable.begin(), one.writable.end(),
                                [](auto& field) { return std::string_view{field.name} == "config"; });
  return has_config ? "config" : "properties";
}

std::string shown(const json& value) { return value.is_string() ? value.get<std::string>() : dump_json(value); }

outcome<const yaml_field*> find_property(const resource& one, const std::string& name, const json& writable) {
  std::string known;
  for (auto& field : one.writable) {
    bool is_text = field.form == yaml_shape::text ||
                   (field.form == yaml_shape::any && writable.value(field.name, json{}).is_string());
    if (!is_text && field.form != yaml_shape::flag) continue;
    if (field.name == name) return &field;
    known += (known.empty() ? "" : ", ") + std::string{field.name};
  }
  return fail(fault::invalid, "There is no property \"" + name + "\" to set: the properties are " + known);
}

outcome<void> set_property(const resource& one, const std::string& name, const std::string& value, json& writable) {
  auto field = TRY(find_property(one, name, writable));
  if (field->form != yaml_shape::flag) {
    writable[name] = value;
  } else {
    if (value != "true" && value != "false") return fail(fault::invalid, name + " must be true or false");
    writable[name] = value == "true";
  }
  return {};
}

} // namespace

outcome<void> show_resource(const resource& one, const invocation&) {
  auto all = TRY(read_resource(one));
  std::cout << to_yaml(all);
  return {};
}

outcome<void> edit_resource(const resource& one, const invocation&) { return edit_resource(one); }

outcome<void> get_key(const resource& one, const invocation& call) {
  auto all = TRY(read_resource(one));
  auto& key = call.text("KEY");
  auto section = std::string{call.flag("--expanded") ? "expanded_" : ""} + map_of(one);
  auto& from = call.flag("--property") ? all : all[section];
  auto at = from.find(key);
  if (call.flag("--property") && at == from.end())
    return fail(fault::not_found, "There is no property \"" + key + "\" in a " + one.noun);
  std::cout << (at == from.end() ? "" : for_reader(shown(*at))) << '\n';
  return {};
}

outcome<void> set_keys(const resource& one, const invocation& call) {
  auto pairs = TRY(read_pairs(call.words));
  if (pairs.empty()) return fail(fault::invalid, "Specify what to set: KEY=VALUE");
  return change_resource(one, [&](json& writable) -> outcome<void> {
    for (auto& [key, value] : pairs.get<std::map<std::string, std::string>>()) {
      if (call.flag("--property")) {
        TRY(set_property(one, key, value, writable));
      } else if (value.empty()) {
        writable[map_of(one)].erase(key);
      } else {
        writable[map_of(one)][key] = value;
      }
    }
    return {};
  });
}

outcome<void> unset_key(const resource& one, const invocation& call) {
  auto& key = call.text("KEY");
  return change_resource(one, [&](json& writable) -> outcome<void> {
    if (call.flag("--property")) {
      auto field = TRY(find_property(one, key, writable));
      writable[key] = field->form != yaml_shape::flag ? json("") : json(false);
    } else if (writable[map_of(one)].erase(key) == 0) {
      return fail(fault::not_found, key + " is not set in " + one.title());
    }
    return {};
  });
}

outcome<void> rename_resource(const resource& one, const invocation& call) {
  return request_change(one, "POST", {{"name", call.text("NEW-NAME")}});
}

outcome<void> delete_resource(const resource& one, const invocation&) { return request_change(one, "DELETE", nullptr); }

const std::string& typed_resource(const invocation& call, std::string_view argument) {
  auto& one_of_many = call.text(each_name);
  return one_of_many.empty() ? call.text(argument) : one_of_many;
}

outcome<void> for_each_name(const invocation& call, outcome<void> (*run)(const invocation& call)) {
  outcome<void> last;
  for (auto& name : call.words) {
    auto one = call;
    one.values[each_name] = name;
    auto done = run(one);
    if (done) continue;
    if (!last) std::cerr << "Error: " << printable(last.error().message) << '\n'; // the caller tells of the last
    auto& why = done.error();
    last = call.words.size() == 1 ? done : fail(why.code, name + ": " + why.message);
  }
  return last;
}

} // namespace troupe
