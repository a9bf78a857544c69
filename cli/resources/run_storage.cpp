#include "cli/base/progress.hpp"
#include "cli/list/output.hpp"
#include "cli/resources/kinds.hpp"
#include "cli/resources/runs.hpp"
#include "messages/try.hpp"

#include <iostream>
#include <nlohmann/json.hpp>

namespace troupe {

using nlohmann::json;

namespace {

/// " (project p)" for a URL whose query has "project=p".
std::string note_of(const std::string& url, const std::string& parameter, const std::string& word) {
  auto at = url.find(parameter, url.find('?'));
  if (at == url.npos) return {};
  at += parameter.size();
  return " (" + word + " " + url.substr(at, url.find('&', at) - at) + ")";
}

/// "/1.0/instances/c1?project=p" as its kind and "c1 (project p)".
std::pair<std::string, std::string> user_of(std::string url) {
  auto place = note_of(url, "project=", "project") + note_of(url, "target=", "on");
  url.resize(std::min(url.size(), url.find('?')));
  constexpr size_t after_version = sizeof "/1.0/" - 1;
  auto end = url.find('/', after_version);
  if (end == url.npos) return {"other", url + place};
  return {url.substr(after_version, end - after_version), url.substr(url.rfind('/') + 1) + place};
}

} // namespace

outcome<void> run_storage_create(const invocation& call) {
  auto pool = TRY(find_named(pool_kind, call));
  return create_typed(pool, call, {{"name", pool.name}, {"driver", call.text("DRIVER")}});
}

outcome<void> run_storage_info(const invocation& call) {
  auto pool = TRY(find_named(pool_kind, call));
  auto facts = TRY(read_resource(pool));
  pool.path += "/resources";
  auto resources = TRY(read_resource(pool));
  json info{{"name", text_of(facts, "name")},
            {"driver", text_of(facts, "driver")},
            {"description", text_of(facts, "description")}};
  auto space = resources.value("space", json::object());
  for (auto* part : {"used", "total"}) {
    auto bytes = space.value(part, uint64_t{0});
    info[part == std::string_view{"used"} ? "space used" : "total space"] =
        call.flag("--bytes") ? std::to_string(bytes) : human_size(bytes);
  }
  auto users = json::object();
  for (auto& url : facts.value("used_by", json::array())) {
    auto [kind, name] = user_of(url.get<std::string>());
    users[kind].push_back(name);
  }
  std::cout << to_yaml({{"info", info}, {"used by", users}});
  return {};
}

} // namespace troupe
