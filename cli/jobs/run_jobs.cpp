#include "cli/base/fields.hpp"
#include "cli/base/interrupt.hpp"
#include "cli/jobs/commands.hpp"
#include "cli/list/local_time.hpp"
#include "cli/list/text.hpp"
#include "cli/resources/kinds.hpp"
#include "cli/tasks/task.hpp"
#include "messages/config_map.hpp"

#include <iostream>

namespace troupe {

using nlohmann::json;

namespace {

/// One line for each member that has something to show, with its name if there are several.
template <class Show>
std::string member_lines(const json& job, Show show) {
  auto states = job.value("state", json::array());
  std::vector<std::string> lines;
  for (auto& state : states)
    if (auto line = show(state); !line.empty())
      lines.push_back(states.size() > 1 ? text_of(state, "location") + ": " + line : line);
  return joined(lines, "\n");
}

std::string job_error(const json& state) {
  auto of_run = text_of(state["run"], "error");
  return of_run.empty() ? text_of(state["verify"], "error") : of_run;
}

std::string job_health(const json& state) {
  if (!job_error(state).empty()) return "FAILED";
  if (state.value("overdue", false)) return "OVERDUE";
  return local_time(text_of(state["run"], "succeeded_at")).empty() ? "NEW" : "OK";
}

constexpr column job_columns[] = {
    field_column('n', "NAME", "name"),
    {'s', "STATE",
     [](const json& job) { return is_true(config_of(job, "paused")) ? "PAUSED" : member_lines(job, job_health); }},
    {'l', "LAST SUCCESS",
     [](const json& job) {
       return member_lines(job, [](const json& state) { return local_time(text_of(state["run"], "succeeded_at")); });
     }},
    {'N', "NEXT RUN", [](const json& job) { return local_time(job.value("/state/0/next_run_at"_json_pointer, "")); }},
    {'e', "ERROR", [](const json& job) { return member_lines(job, job_error); }},
    field_column('d', "DESCRIPTION", "description", false),
};

outcome<resource> typed_job(const invocation& call) {
  auto found = TRY(find_remote(call, call.text("JOB")));
  if (found.name.empty()) return call.misuse("The name of the job is missing");
  return make_resource(client_kind_of(*call.kind), found.on, found.name);
}

// Each member of a cluster stores its own instances. They work at the same time.
outcome<void> act_on_all_members(const invocation& call, const char* action) {
  auto job = TRY(typed_job(call));
  interrupt stop;
  auto only = call.values.contains("--target") ? call.text("--target") : "";
  auto states = TRY(job.on.at.get(job.path + "/state"));
  std::vector<std::pair<std::string, outcome<task>>> tasks;
  for (auto& state : states) {
    auto on = job.on;
    on.member = states.size() > 1 ? text_of(state, "location") : only;
    if (!only.empty() && on.member != only) continue;
    tasks.emplace_back(on.member, task::begin(on, stop, "Running " + job.title(), "POST", on.url(job.path + "/state"),
                                              {{"action", action}}));
  }
  if (tasks.empty()) return fail(fault::not_found, "The job does not run on the member " + only);
  std::vector<std::string> failures;
  for (auto& [member, begun] : tasks)
    if (auto done = begun.and_then([](task& one) { return one.finish(); }); !done)
      failures.push_back((member.empty() ? "" : member + ": ") + done.error().message);
  return failures.empty() ? outcome<void>{} : fail(fault::backend_failed, joined(failures, "; "));
}

} // namespace

outcome<void> run_job_list(const invocation& call) {
  return print_list(call, job_columns, TRY(get_there(call, std::string{call.kind->collection()} + "?recursion=2")));
}

outcome<void> run_job_run(const invocation& call) { return act_on_all_members(call, "run"); }
outcome<void> run_job_verify(const invocation& call) { return act_on_all_members(call, "verify"); }

outcome<void> run_job_failover(const invocation& call) {
  auto job = TRY(typed_job(call));
  interrupt stop;
  auto done = TRY(do_task(job.on, stop, "Failing over", "POST", job.path + "/state",
                          {{"action", "failover"}, {"instances", call.words}, {"force", call.flag("--force")}}));
  for (auto& one : done["metadata"]["failed_over"]) {
    std::cout << text_of(one, "project") << '/' << text_of(one, "name") << ": ";
    if (one.value("source_stopped", false))
      std::cout << "stopped on the source; no data was lost"
                << (one.value("source_protected", true)
                        ? "\n"
                        : ". The source cannot refuse a start, so do not start it there\n");
    else
      std::cout << "has the data of " << printable(local_time(text_of(one, "data_from")))
                << "; make sure that it does not run on the source\n";
  }
  return {};
}

} // namespace troupe
