#include "cli/base/confirm.hpp"

#include "cli/base/questions.hpp"

#include <iostream>

namespace troupe {

outcome<void> confirm(const invocation& call, const std::string& question) {
  if (call.flag("--yes")) return {};
  auto agreed = questions{std::cin, std::cout}.yes_no(question, false);
  if (!agreed)
    return fail(fault::cancelled, "Nothing was changed, because the question was not answered: use --yes in scripts");
  return *agreed ? outcome<void>{} : fail(fault::cancelled, "Nothing was changed");
}

} // namespace troupe
