#include "cli/list/findings.hpp"

#include "cli/base/fields.hpp"
#include "cli/list/output.hpp"
#include "cli/list/text.hpp"

#include <algorithm>
#include <iostream>

namespace troupe {

using nlohmann::json;

namespace {

void print_findings(const json& findings) {
  std::string subject;
  for (auto& finding : findings) {
    if (auto next = text_of(finding, "subject"); next != subject) {
      std::cout << (subject.empty() ? "" : "\n")
                << printable(next == "/1.0" ? "server" : next.substr(next.starts_with("/1.0/") ? sizeof "/1.0" : 0))
                << '\n';
      subject = next;
    }
    auto status = text_of(finding, "status");
    status.resize(sizeof "warning", ' ');
    std::cout << "  " << status << printable(text_of(finding, "check") + ": " + text_of(finding, "message")) << '\n';
    for (auto& fix : finding.value("fix", std::vector<std::string>{}))
      std::cout << "          fix: " << printable(fix) << '\n';
  }
}

} // namespace

bool print_as_data(const invocation& call, const json& value) {
  auto& format = call.text("--format");
  if (format != "text") std::cout << (format == "json" ? to_json_text(value) + '\n' : to_yaml(value));
  return format != "text";
}

void report_findings(const invocation& call, const json& findings) {
  if (!print_as_data(call, findings)) print_findings(findings);
  call.exit_code =
      std::any_of(findings.begin(), findings.end(), [](auto& one) { return text_of(one, "status") == "error"; }) ? 1
                                                                                                                 : 0;
}

} // namespace troupe
