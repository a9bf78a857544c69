#include "cli/instances/instance_output.hpp"

#include "messages/percent.hpp"
#include "messages/try.hpp"

#include <iostream>
#include <nlohmann/json.hpp>

namespace troupe {

outcome<void> print_output(const remote& on, const std::string& path, bool follows) {
  for (std::string cursor; std::cout;) {
    auto piece =
        TRY(on.at.get(on.url(path + "/output", "after=" + percent_encoded(cursor) + (follows ? "&wait=true" : ""))));
    if (piece.value("skipped", false))
      std::cerr << "Warning: The log was rotated or replaced, so some output may be missing\n";
    const auto data = piece.value("data", "");
    if (data.empty() && !follows) return {};
    std::cout << data << std::flush;
    cursor = piece.value("cursor", "");
  }
  return fail(fault::backend_failed, "Cannot write the output");
}

} // namespace troupe
