#include "cli/apply/commands.hpp"
#include "cli/remote/chosen_server.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"

#include <iostream>
#include <nlohmann/json.hpp>
#include <unistd.h>

namespace troupe {

// An argument would put the value into the shell's history.
outcome<void> run_erase_history(const invocation& call) {
  auto on = TRY(chosen_server(call));
  if (isatty(STDIN_FILENO) == 1) std::cerr << "Enter the value to erase, and then Ctrl+D\n";
  auto value = TRY(read_all(STDIN_FILENO, "the standard input"));
  if (constexpr std::string_view mark = "\xEF\xBB\xBF"; value.starts_with(mark)) value.erase(0, mark.size());
  value.erase(value.find_last_not_of("\r\n") + 1);
  auto records =
      TRY(on.at.change("POST", "/1.0/events/history/erase", {{"value", value}})).value("records", uint64_t{0});
  if (records == 0) return fail(fault::not_found, "The history does not contain this value");
  if (!call.flag("--quiet")) std::cout << "Erased from " << records << (records == 1 ? " record\n" : " records\n");
  return {};
}

} // namespace troupe
