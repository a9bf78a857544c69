#include "backends/instance/application/guest/account.hpp"

#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/text.hpp"

#include <grp.h>
#include <sys/stat.h>

namespace troupe::launch {
namespace {

struct account_entry {
  std::string name;
  uint32_t id = 0;
  std::vector<std::string> more; // of a user: GID, comment, home. Of a group: its members
};

// A static program cannot use the C library's lookups.
std::vector<account_entry> entries_of(const char* path) {
  auto file = open_path(path, O_RDONLY | O_NONBLOCK);
  if (struct stat facts{};
      !file || fstat(file->get(), &facts) != 0 || !S_ISREG(facts.st_mode) || facts.st_size > 16 << 20)
    return {};
  const auto content = read_all(file->get(), path).value_or("");
  std::vector<account_entry> out;
  for (auto line : split(content, '\n')) {
    auto fields = split(trimmed(line), ':');
    fields.resize(6);
    if (auto id = parse_number<uint32_t>(fields[2]); id && !line.starts_with('#'))
      out.push_back({std::string{fields[0]}, *id, {fields.begin() + 3, fields.end()}});
  }
  return out;
}

outcome<account_entry> find_entry(const char* path, std::string_view wanted) {
  const auto id = parse_number<uint32_t>(wanted);
  for (auto& each : entries_of(path))
    if (id ? each.id == *id : each.name == wanted) return each;
  if (id) return account_entry{"", *id, {"0", "", "/"}};
  return fail(fault::not_found,
              std::string{"The container's "} + path + " has no entry \"" + std::string{wanted} + '"');
}

} // namespace

outcome<account> find_account(std::string_view user_and_group, std::string_view more_groups) {
  auto wanted = split(user_and_group, ':');
  wanted.resize(2);
  auto user = TRY(find_entry("/etc/passwd", wanted[0].empty() ? "0" : wanted[0]));
  auto group = TRY(find_entry("/etc/group", wanted[1].empty() ? user.more[0] : wanted[1]));
  account out{user.id, group.id, {group.id}, user.more[2].empty() ? "/" : user.more[2]};
  if (wanted[1].empty() && !user.name.empty())
    for (auto& each : entries_of("/etc/group"))
      if (each.id != out.gid && std::ranges::count(words_of(each.more[0]), user.name) > 0)
        out.groups.push_back(each.id);
  for (auto& name : words_of(more_groups)) out.groups.push_back(TRY(find_entry("/etc/group", name)).id);
  return out;
}

outcome<void> become(const account& who) {
  if (setgroups(who.groups.size(), who.groups.data()) == 0 && setgid(who.gid) == 0 && setuid(who.uid) == 0) return {};
  return fail_errno(errno, "Cannot run as " + std::to_string(who.uid) + ':' + std::to_string(who.gid) +
                               ", which the container's ID map must have");
}

} // namespace troupe::launch
