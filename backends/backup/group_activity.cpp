#include "backends/backup/group_activity.hpp"

#include "runtime/base/io.hpp"
#include "runtime/base/text.hpp"

#include <filesystem>

namespace troupe {

group_activity activity_of_group(pid_t group) {
  constexpr size_t user_time = 11, system_time = 12; // among the fields after the name
  group_activity out;
  std::error_code ignored;
  for (const auto& entry : std::filesystem::directory_iterator{"/proc", ignored}) {
    if (auto pid = parse_number<pid_t>(entry.path().filename().string()); !pid || getpgid(*pid) != group) continue;
    auto io = read_whole_file(entry.path() / "io").value_or(""),
         stat = read_whole_file(entry.path() / "stat").value_or("");
    for (auto line : split(io, '\n'))
      if (line.starts_with("rchar") || line.starts_with("wchar") || line.starts_with("read_bytes"))
        out.bytes += parse_number<int64_t>(line.substr(line.find(' ') + 1)).value_or(0);
    auto fields = split_nonempty(std::string_view{stat}.substr(stat.rfind(')') + 1), ' ');
    for (auto i : {user_time, system_time})
      out.ticks += i < fields.size() ? parse_number<int64_t>(fields[i]).value_or(0) : 0;
  }
  return out;
}

} // namespace troupe
