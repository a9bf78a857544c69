#include "backends/instance/lxc/lxcfs_mounts.hpp"

#include "runtime/base/text.hpp"

#include <algorithm>
#include <charconv>

namespace troupe::lxc {
namespace {

std::string_view next_word(std::string_view& line) {
  auto end = std::min(line.find(' '), line.size());
  auto word = line.substr(0, end);
  line.remove_prefix(std::min(end + 1, line.size()));
  return word;
}

/// The kernel writes blanks and backslashes as "\040".
std::string unescaped(std::string_view text) {
  std::string out;
  for (size_t i = 0; i < text.size(); ++i) {
    unsigned code = 0;
    auto* first = text.data() + i + 1;
    bool octal = text[i] == '\\' && text.size() - i > 3 && std::from_chars(first, first + 3, code, 8).ptr == first + 3;
    out += octal ? static_cast<char>(code) : text[i];
    if (octal) i += 3;
  }
  return out;
}

/// "75 27 0:51 / /var/lib/lxcfs rw,nosuid shared:1 - fuse.lxcfs lxcfs rw,allow_other"
mount_row row_of(std::string_view line) {
  mount_row row;
  parse_into(next_word(line), row.id);
  next_word(line); // its parent
  row.device = next_word(line);
  next_word(line); // the folder of the file system
  row.path = unescaped(next_word(line));
  while (!line.empty() && next_word(line) != "-") {
  }
  row.type = next_word(line);
  return row;
}

bool is_shown_at(std::string_view path) {
  return std::any_of(std::begin(lxcfs_files), std::end(lxcfs_files),
                     [&](auto file) { return path.size() == file.size() + 1 && path.ends_with(file); });
}

} // namespace

std::vector<mount_row> read_mounts(std::string_view mountinfo) {
  std::vector<mount_row> out;
  for (auto line : split_nonempty(mountinfo, '\n')) out.push_back(row_of(line));
  return out;
}

std::optional<mount_row> lxcfs_at(const std::vector<mount_row>& mounts, std::string_view path) {
  auto top = std::find_if(mounts.rbegin(), mounts.rend(), [&](auto& row) { return row.path == path; });
  if (top == mounts.rend() || !top->is_lxcfs()) return std::nullopt;
  return *top;
}

bool shows_lxcfs(const std::vector<mount_row>& mounts, std::string_view device) {
  bool any = false;
  for (auto& row : mounts) {
    if (!row.is_lxcfs() || !is_shown_at(row.path)) continue;
    if (row.device != device) return false;
    any = true;
  }
  return any == !device.empty();
}

} // namespace troupe::lxc
