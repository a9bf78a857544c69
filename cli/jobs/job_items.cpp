#include "cli/jobs/job_items.hpp"

#include "cli/base/fields.hpp"
#include "cli/list/text.hpp"
#include "messages/config_key.hpp"
#include "messages/try.hpp"

#include <iostream>

namespace troupe {

outcome<void> check_knows_job_options(const remote& on) {
  if (has_word(listed(TRY(on.at.get(on.url("/1.0"))), "api_extensions", " "), "troupe_backup_proof")) return {};
  return fail(fault::unsupported, "The server is too old for this command or its options; nothing was changed");
}

void print_job_items(const task& ended, bool is_dry, const std::string& omitted) {
  for (const auto& item : ended.operation().value("/metadata/items"_json_pointer, nlohmann::json::array())) {
    auto title = printable(text_of(item, "title")), action = printable(text_of(item, "action")),
         detail = printable(text_of(item, "detail")), problem = printable(text_of(item, "error"));
    if (action == "warning")
      std::cerr << "Warning: " << title << ": " << detail << '\n';
    else if (action == omitted && !omitted.empty())
      continue;
    else if (!problem.empty())
      std::cout << title << (is_dry ? ": would fail: " : ": failed: ") << problem << '\n';
    else
      std::cout << title << (is_dry ? ": would " : ": ") << action << (detail.empty() ? "" : " (" + detail + ')')
                << '\n';
  }
}

} // namespace troupe
