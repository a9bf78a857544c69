#include "cli/base/fields.hpp"
#include "cli/base/interrupt.hpp"
#include "cli/jobs/commands.hpp"
#include "cli/jobs/job_items.hpp"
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
  for (const auto* action : {"run", "verify", "prune", "drill"})
    if (auto problem = text_of(state.value(action, json::object()), "error"); !problem.empty()) return problem;
  return {};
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

bool has_option(const invocation& call, const char* name) { return call.values.contains(name) && call.flag(name); }

json action_body(const invocation& call, const char* action) {
  json out{{"action", action}, {"instances", call.words}};
  for (auto [option, field] :
       {std::pair{"--dry-run", "dry_run"}, {"--force", "force"}, {"--keep", "keep"}, {"--overwrite", "overwrite"}})
    if (has_option(call, option)) out[field] = true;
  return out;
}

outcome<task> begin_action(const resource& job, const remote& on, const interrupt& stop, const json& body) {
  if (auto runner = on; body.contains("dry_run") || body.contains("overwrite")) {
    if (runner.member.empty()) runner.member = config_of(TRY(on.at.get(job.path)), "member");
    TRY(check_knows_job_options(runner));
  }
  return task::begin(on, stop, "Running " + job.title(), "POST", on.url(job.path + "/state"), body);
}

outcome<json> finish_action(const invocation& call, task& begun) {
  auto done = begun.finish();
  print_job_items(begun, has_option(call, "--dry-run"));
  if (auto project = begun.operation().value("/metadata/project"_json_pointer, ""); !project.empty())
    std::cout << "The copies stay in the project " << printable(project) << " until the same command runs with --end\n";
  return done;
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
    tasks.emplace_back(on.member, begin_action(job, on, stop, action_body(call, action)));
  }
  if (tasks.empty()) return fail(fault::not_found, "The job does not run on the member " + only);
  std::vector<std::string> failures;
  for (auto& [member, begun] : tasks)
    if (auto done = begun.and_then([&](task& one) { return finish_action(call, one); }); !done)
      failures.push_back((member.empty() ? "" : member + ": ") + done.error().message);
  return failures.empty() ? outcome<void>{} : fail(fault::backend_failed, joined(failures, "; "));
}

} // namespace

outcome<void> run_job_list(const invocation& call) {
  return print_list(call, job_columns, TRY(get_there(call, std::string{call.kind->collection()} + "?recursion=2")));
}

outcome<void> run_job_run(const invocation& call) { return act_on_all_members(call, "run"); }
outcome<void> run_job_verify(const invocation& call) { return act_on_all_members(call, "verify"); }
outcome<void> run_job_prune(const invocation& call) { return act_on_all_members(call, "prune"); }
outcome<void> run_job_drill(const invocation& call) {
  return act_on_all_members(call, call.flag("--end") ? "end-drill" : "drill");
}

outcome<void> run_job_change_password(const invocation& call) {
  auto job = TRY(typed_job(call));
  if (isatty(STDIN_FILENO) == 1) return call.misuse("Give the new password on the standard input: < FILE");
  auto body = action_body(call, "change-password");
  body.update(TRY(read_pairs(std::vector<std::string>{"password=-"})));
  interrupt stop;
  auto begun = TRY(begin_action(job, job.on, stop, body));
  TRY(finish_action(call, begun));
  std::cout << "The former password no longer opens the repository. Keep the new one somewhere else too\n";
  return {};
}

outcome<void> run_job_failover(const invocation& call) {
  auto job = TRY(typed_job(call));
  interrupt stop;
  auto begun = TRY(begin_action(job, job.on, stop, action_body(call, "failover")));
  auto done = begun.finish();
  print_job_items(begun, call.flag("--dry-run"), call.flag("--dry-run") ? "" : "fail over");
  for (const auto& one : begun.operation().value("/metadata/failed_over"_json_pointer, json::array())) {
    std::cout << text_of(one, "project") << '/' << text_of(one, "name") << ": ";
    const auto omitted = listed(one, "omitted_disks", ", ");
    if (!omitted.empty()) std::cout << "lacks the source's data in " << printable(omitted) << "; ";
    if (one.value("source_stopped", false))
      std::cout << "stopped on the source; " << (omitted.empty() ? "no data was lost" : "copy those files from there")
                << (one.value("source_protected", true)
                        ? "\n"
                        : ". The source cannot refuse a start, so do not start it there\n");
    else
      std::cout << "has the data of " << printable(local_time(text_of(one, "data_from")))
                << "; make sure that it does not run on the source\n";
  }
  return done.map([](auto&&) {});
}

} // namespace troupe
