#include "cli/base/progress.hpp"
#include "cli/http/event_stream.hpp"
#include "cli/http/server.hpp"
#include "cli/list/list.hpp"
#include "cli/list/local_time.hpp"
#include "cli/list/output.hpp"
#include "cli/list/terminal.hpp"
#include "cli/list/text.hpp"
#include "cli/operations/operation_tree.hpp"
#include "cli/operations/runs.hpp"
#include "cli/remote/chosen_server.hpp"
#include "cli/resources/entity_name.hpp"
#include "cli/tasks/operation_text.hpp"
#include "messages/json_text.hpp"
#include "messages/try.hpp"

#include <algorithm>
#include <iostream>
#include <nlohmann/json.hpp>
#include <set>

namespace troupe {

using nlohmann::json;

namespace {

/// The operation's address. An id may be typed by its beginning or end, as lists show it.
std::string operation_path(const remote_name& found) {
  const std::string collection = "/1.0/operations/";
  auto& typed = found.name;
  constexpr size_t whole = 36, least = 6;
  if (typed.size() < least || typed.size() >= whole) return collection + percent_encoded(typed);
  std::vector<std::string> ids;
  if (auto all = found.on.at.get(found.on.url("/1.0/operations", "all=1")))
    for (auto& urls : *all)
      for (auto& url : urls) {
        auto path = url.get<std::string>();
        auto id = path.substr(path.rfind('/') + 1);
        if (id.starts_with(typed) || id.ends_with(typed)) ids.push_back(id);
      }
  if (ids.size() == 1) return collection + ids[0];
  return collection + percent_encoded(typed);
}

std::string id_cell(const json& operation) { return operation.value("id", ""); }

/// The end of an id is chance: it tells one from another, where the beginning is the time.
std::string short_id_cell(const json& operation) {
  auto id = id_cell(operation);
  return id.substr(id.rfind('-') + 1);
}

std::string entity_cell(const json& operation) { return operation.value("entity", ""); }

/// As short as --entity takes it: "c1", "network/br0".
std::string short_entity_cell(const json& operation) {
  auto entity = entity_cell(operation);
  for (std::string kind : {"instance/", "network/", "profile/"})
    if (auto usual = kind + "default/"; entity.starts_with(usual))
      return (kind == "instance/" ? "" : kind) + entity.substr(usual.size());
  return entity;
}

std::string old_moment(const json& operation) {
  auto time = operation.value("created_at", "");
  return time.starts_with("0001") ? "" : time.substr(0, 19);
}

constexpr column operation_columns[] = {
    {'i', "ID", short_id_cell, true, id_cell},
    {'s', "STATE", state_text},
    {'e', "ENTITY", short_entity_cell, true, entity_cell},
    {'d', "DESCRIPTION", [](const json& one) { return one.value("description", ""); }},
    {'r', "ERROR", [](const json& one) { return one.value("err", ""); }, false},
    {'c', "CANCEL", [](const json& one) { return one.value("cancel_effect", "no"); }, false},
    {'t', "CREATED", [](const json& one) { return local_time(one.value("created_at", "")); }, false, old_moment},
    {'I', "ID", id_cell, false},
};

/// People want to know why, and a column has no room for that.
void print_errors(const json& operations) {
  for (auto& one : operations)
    if (auto why = one.value("err", ""); !why.empty())
      std::cout << short_id_cell(one) << ": " << printable(why) << '\n';
}

// The wait ends with the operation; a failed one is a result to show here, not an error of the call.
outcome<json> ended(const server& daemon, const std::string& path) { return daemon.get(path + "/wait?recursion=1"); }

outcome<void> show(const json& operation) {
  std::cout << operation_text(operation);
  if (operation.value("status_code", 0) < 400) return {};
  return fail(fault::backend_failed, operation.value("err", "The operation failed"));
}

} // namespace

outcome<void> run_operation_list(const invocation& call) {
  auto there = TRY(chosen_server(call));
  auto& daemon = there.at;
  std::string target = there.url("/1.0/operations", call.flag("--all") ? "recursion=2&all=1" : "recursion=2");
  outcome<entity_name> entity;
  if (auto& typed = call.text("--entity"); !typed.empty()) {
    entity =
        typed == "server" ? entity_name{.kind = typed, .as_typed = typed} : find_entity(daemon, typed, there.project);
    if (!entity) return tl::unexpected{entity.error()};
    target += "&entity=" + percent_encoded(entity->of_operations());
  }
  auto by_status = TRY(daemon.get(target));
  auto all = json::array();
  for (auto& operations : by_status)
    for (auto& operation : operations) all.push_back(std::move(operation));
  if (all.empty() && !call.text("--entity").empty()) TRY(check_entity(daemon, *entity));
  // ids are in order of time
  std::sort(all.begin(), all.end(), [](auto& a, auto& b) { return id_cell(a) < id_cell(b); });
  auto done = print_old_list(call, operation_columns, all, "idesct");
  if (done && is_terminal() && call.text("--format") == "table") print_errors(all);
  return done;
}

outcome<void> run_operation_show(const invocation& call) {
  auto there = TRY(find_remote(call, call.text("ID")));
  auto& daemon = there.on.at;
  auto operation = TRY(daemon.get(operation_path(there) + "?recursion=1"));
  auto& format = call.text("--format");
  std::cout << (format == "text"   ? operation_text(operation)
                : format == "json" ? to_json_text(operation) + "\n"
                                   : to_yaml(operation));
  return {};
}

outcome<void> run_operation_cancel(const invocation& call) {
  auto there = TRY(find_remote(call, call.text("ID")));
  auto& daemon = there.on.at;
  auto path = operation_path(there);
  auto before = TRY(daemon.get(path + "?recursion=1"));
  TRY(daemon.change("DELETE", path, nullptr));
  std::cout << "Cancelling: " << meaning_of_cancel(before.value("cancel_effect", "")) << std::endl;
  auto operation = TRY(ended(daemon, path));
  std::cout << operation_text(operation);
  return {};
}

outcome<void> run_operation_wait(const invocation& call) {
  auto there = TRY(find_remote(call, call.text("ID")));
  auto& daemon = there.on.at;
  auto operation = TRY(ended(daemon, operation_path(there)));
  return show(operation);
}

// Whatever the events tell of it is a reason to look: nothing is asked for in between.
outcome<void> run_operation_follow(const invocation& call) {
  auto there = TRY(find_remote(call, call.text("ID")));
  auto& daemon = there.on.at;
  auto path = operation_path(there);
  auto operation = daemon.get(path + "?recursion=1");
  if (!operation) return tl::unexpected{operation.error()};
  auto id = operation->value("id", "");
  auto running = [&] { return operation && operation->value("status_code", 0) < 200; };
  {
    progress line{operation->value("description", id)};
    std::string shown;
    std::set<std::string> in_tree{id};
    auto read_child = [&](const std::string& url) {
      in_tree.insert(url.substr(url.rfind('/') + 1));
      return daemon.get(url + "?recursion=1");
    };
    auto look = [&] {
      operation = daemon.get(path + "?recursion=1");
      if (!running()) return false;
      if (line.is_live())
        line.lines(operation_tree(*operation, read_child));
      else if (auto now = progress_text(*operation); !now.empty() && now != shown)
        line.step(shown = now);
      return true;
    };
    auto take = [&](const std::string& text) {
      auto event = try_parse_json(text);
      return event.is_discarded() || !in_tree.contains(event.value("/metadata/id"_json_pointer, "")) || look();
    };
    if (running()) TRY(read_messages(daemon.http(), "/1.0/events?type=operation&all-projects=true", look, take));
  }
  if (!operation) return tl::unexpected{operation.error()};
  return show(*operation);
}

} // namespace troupe
