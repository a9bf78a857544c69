#include "cli/audit/audit.hpp"
#include "cli/audit/runs.hpp"
#include "cli/audit/waivers.hpp"
#include "cli/base/fields.hpp"
#include "cli/list/list.hpp"
#include "cli/list/terminal.hpp"
#include "cli/list/text.hpp"
#include "messages/json_text.hpp"

#include <algorithm>
#include <iostream>

namespace troupe {

using nlohmann::json;

namespace {

struct judged {
  const audit::check* of;
  audit::finding what;
  const std::string* waived; // the reason
};

// The gravest first; within a check as it found them.
std::vector<judged> run_checks(const audit::facts& facts, std::vector<audit::waiver>& waivers) {
  std::vector<judged> out;
  for (auto& each : audit::checks())
    for (auto& found : each.look(facts)) {
      auto* reason = audit::find_waiver(waivers, each.id, found.subject);
      out.push_back({&each, std::move(found), reason});
    }
  std::stable_sort(out.begin(), out.end(), [](auto& a, auto& b) { return a.of->how > b.of->how; });
  return out;
}

json to_json(const std::vector<judged>& all) {
  auto out = json::array();
  for (auto& one : all)
    out.push_back({{"check", one.of->id},
                   {"topic", one.of->topic},
                   {"severity", to_string(one.of->how)},
                   {"subject", one.what.subject},
                   {"finding", one.what.text},
                   {"remedy", one.of->remedy},
                   {"waived", one.waived ? json(*one.waived) : json(nullptr)}});
  return out;
}

std::string remedy_cell(const json& one) {
  return one["waived"].is_null() ? one.value("remedy", "") : "Waived: " + one["waived"].get<std::string>();
}

constexpr column finding_columns[] = {
    {'s', "SEVERITY", [](const json& one) { return one.value("severity", ""); }},
    {'c', "CHECK", [](const json& one) { return one.value("check", ""); }},
    {'n', "SUBJECT", [](const json& one) { return one.value("subject", ""); }},
    {'f', "FINDING", [](const json& one) { return one.value("finding", ""); }},
    {'r', "REMEDY", remedy_cell},
    field_column('t', "CIS TOPIC", "topic", false),
};

constexpr column topic_columns[] = {
    field_column('t', "CIS TOPIC", "topic"),
    {'c', "CHECKS", [](const json& one) { return listed(one, "checks", "\n"); }},
    {'f', "FINDINGS", [](const json& one) { return dump_json(one["findings"]); }},
};

json topics_of(const std::vector<judged>& found) {
  std::map<std::string_view, std::vector<std::string_view>> checks;
  for (auto& each : audit::checks()) checks[each.topic].push_back(each.id);
  auto out = json::array();
  for (auto& topic : checks) {
    auto count = std::ranges::count_if(found, [&](auto& one) { return one.of->topic == topic.first && !one.waived; });
    out.push_back({{"topic", topic.first}, {"checks", topic.second}, {"findings", count}});
  }
  return out;
}

/// For a person: a paragraph a check, with what it found where, if that is not much.
void print_summary(const json& findings) {
  constexpr size_t named_max = 4, indent = 8, usual_width = 80;
  auto width = terminal_look(table_form::boxed).width_max;
  if (width == 0) width = usual_width;
  if (findings.empty()) std::cout << "No findings\n";
  for (size_t i = 0; i < findings.size();) {
    auto check = findings[i]["check"];
    std::string subjects;
    size_t count = 0;
    for (; i < findings.size() && findings[i]["check"] == check; ++i)
      if (++count <= named_max) subjects += (subjects.empty() ? "" : ", ") + findings[i].value("subject", "");
    if (count > named_max) subjects += " and " + std::to_string(count - named_max) + " more";
    auto& last = findings[i - 1];
    std::string how = last.value("severity", "");
    how.resize(indent, ' ');
    auto headline = check.get<std::string>() + (count > 1 ? " (" + std::to_string(count) + ")" : "") + ": " + subjects;
    std::cout << how << wrap(printable(headline), indent, width) << '\n'
              << std::string(indent, ' ') << wrap(printable(remedy_cell(last)), indent, width) << '\n';
  }
  if (!findings.empty()) std::cout << "To list each finding: troupe audit --each\n";
}

} // namespace

outcome<void> run_audit(const invocation& call) {
  auto& given = call.text("--waivers");
  auto path = given.empty() ? call.dir + "/audit.waivers" : given;
  auto waivers = audit::load_waivers(path);
  if (!waivers) return tl::unexpected{waivers.error()};
  auto facts = audit::gather(call.dir);
  if (!facts) return tl::unexpected{facts.error()};
  auto found = run_checks(*facts, *waivers);
  auto all = to_json(found);
  auto& format = call.text("--format");
  if (format != "json" && format != "yaml" && !call.flag("--all"))
    all.erase(std::remove_if(all.begin(), all.end(), [](auto& one) { return !one["waived"].is_null(); }), all.end());
  if (format == "table" && (is_terminal() || call.flag("--topics")))
    std::cout << "FIPS mode: " << audit::fips_summary(*facts) << '\n';
  if (call.flag("--topics")) return print_list(call, topic_columns, topics_of(found));
  if (format == "table" && is_terminal() && !call.flag("--each") && call.text("--columns").empty())
    print_summary(all);
  else if (auto done = print_old_list(call, finding_columns, all); !done)
    return done;
  for (auto& one : *waivers)
    if (!one.used)
      std::cerr << "No finding matches the waiver \"" << one.check << ' ' << one.subject << "\" in " << path << '\n';
  return {};
}

} // namespace troupe
