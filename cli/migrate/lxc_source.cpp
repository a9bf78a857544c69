#include "cli/migrate/source.hpp"
#include "messages/config_key.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/text.hpp"

#include <filesystem>
#include <set>

namespace troupe {
namespace {

using lxc_setting = std::pair<std::string, std::string>;

// Troupe sets these itself.
constexpr std::string_view lxc_replaced_keys =
    "lxc.uts.name lxc.utsname lxc.tty* lxc.pts lxc.pty.max lxc.log* lxc.autodev "
    "lxc.rootfs.backend lxc.rootfs.managed lxc.apparmor.profile lxc.aa_profile";
constexpr std::pair<std::string_view, const char*> lxc_plain_keys[] = {{"lxc.start.delay", "boot.autostart.delay"},
                                                                       {"lxc.cgroup.pids.max", "limits.processes"},
                                                                       {"lxc.cgroup2.pids.max", "limits.processes"}};

// The distribution's files hold defaults, which Troupe has of its own.
outcome<void> read_lxc_file(const std::filesystem::path& path, std::vector<lxc_setting>& out, int depth = 0) {
  if (depth > 16) return fail(fault::invalid, "The includes of " + path.string() + " form a loop");
  if (std::filesystem::is_directory(path)) {
    for (auto& file : std::set<std::filesystem::path>{std::filesystem::directory_iterator{path}, {}})
      if (file.extension() == ".conf") TRY(read_lxc_file(file, out, depth + 1));
    return {};
  }
  auto text = TRY(read_whole_file(path));
  if (text.starts_with("\xef\xbb\xbf")) text.erase(0, 3);
  for (auto whole : split_nonempty(text, '\n')) {
    auto line = trimmed(whole);
    if (line.empty() || line[0] == '#') continue;
    auto equals = line.find('=');
    if (equals == line.npos || !line.starts_with("lxc."))
      return fail(fault::invalid, path.string() + " is not a configuration of LXC");
    std::string key{trimmed(line.substr(0, equals))}, value{trimmed(trimmed(line.substr(equals + 1)), "\"'")};
    if (key != "lxc.include")
      out.emplace_back(key, value);
    else if (value.ends_with("/nesting.conf"))
      out.emplace_back("lxc.apparmor.allow_nesting", "1");
    else if (!value.starts_with("/usr/share/lxc/"))
      TRY(read_lxc_file(value, out, depth + 1));
  }
  return {};
}

// "512M", in the units of cgroups. The server validates any other spelling.
std::string memory_limit_of(const std::string& value) {
  if (value.empty() || value == "max" || value == "-1") return "";
  if (parse_number<uint64_t>(value)) return value + 'B';
  return parse_number<uint64_t>(value.substr(0, value.size() - 1)) ? upper(value) + "iB" : value;
}

class lxc_translation {
public:
  migration_source out;
  std::string rootfs;
  std::vector<id_mapping> ids;

  outcome<void> take(const std::string& key, const std::string& value) {
    auto* plain = std::ranges::find(lxc_plain_keys, key, [](auto& row) { return row.first; });
    if (key == "lxc.rootfs.path" || key == "lxc.rootfs")
      rootfs = value;
    else if (key == "lxc.idmap" || key == "lxc.id_map")
      return take_ids(value);
    else if (matches_key("lxc.net.* lxc.network.*", key))
      take_network(key, value);
    else if (key == "lxc.rootfs.options" && value.find("idmap=") != value.npos)
      is_shifted_ = false;
    else if (key == "lxc.arch")
      out.architecture = value == "amd64" || value == "linux64" ? ""
                         : value == "x86" || value == "linux32" ? "i686"
                                                                : value;
    else if (key == "lxc.start.auto")
      out.config["boot.autostart"] = value == "1" ? "true" : "false";
    else if (key == "lxc.apparmor.allow_nesting")
      out.config["security.nesting"] = value == "1" ? "true" : "false";
    else if (matches_key("lxc.cgroup2.memory.max lxc.cgroup.memory.limit_in_bytes", key))
      out.config["limits.memory"] = memory_limit_of(value);
    else if (key.ends_with(".cpuset.cpus"))
      out.config["limits.cpu"] = std::to_string(count_of_cpus(value));
    else if (key == "lxc.environment" && value.find('=') != value.npos)
      out.config["environment." + value.substr(0, value.find('='))] = value.substr(value.find('=') + 1);
    else if (plain != std::end(lxc_plain_keys))
      out.config[plain->second] = value == "max" ? "" : value;
    else if (!matches_key(lxc_replaced_keys, key))
      out.notes.push_back("This setting is not taken over: " + key + " = " + value);
    return {};
  }

  void finish() {
    for (auto& [index, nic] : nics_)
      if (!has_word("empty none", types_[index])) out.nics.push_back(nic);
    if (ids.empty()) out.notes.push_back("The container becomes unprivileged, unless you set security.privileged=true");
    if (!is_shifted_) ids.clear();
  }

private:
  // The numbers of this host's CPUs mean nothing on the server.
  static unsigned count_of_cpus(const std::string& list) {
    unsigned count = 0;
    for (auto& range : words_of(list)) {
      auto ends = split(range, '-');
      if (!ends.empty())
        count += parse_number<unsigned>(ends.back()).value_or(0) - parse_number<unsigned>(ends[0]).value_or(0) + 1;
    }
    return count;
  }

  outcome<void> take_ids(std::string value) {
    std::ranges::replace(value, '\t', ' ');
    auto words = split_nonempty(value, ' ');
    if (words.empty()) return ids.clear(), outcome<void>{};
    id_mapping row{words[0][0], 0, 0, 0};
    if (words.size() != 4 || !parse_into(words[1], row.inside) || !parse_into(words[2], row.host) ||
        !parse_into(words[3], row.count))
      return fail(fault::invalid, "The ID map \"" + value + "\" is not KIND INSIDE HOST COUNT");
    ids.push_back(row);
    return {};
  }

  // lxc.net.0.hwaddr, or before LXC 2.1 lxc.network.hwaddr, where each "type" begins a NIC.
  void take_network(const std::string& key, const std::string& value) {
    auto parts = split(key, '.');
    auto index = parse_number<int>(parts[2]);
    auto option = index && parts.size() > 3 ? parts[3] : parts[2];
    if (!index && option == "type") ++unnumbered_;
    auto& nic = nics_[index.value_or(unnumbered_)];
    if (option == "type")
      types_[index.value_or(unnumbered_)] = value;
    else if (option == "name")
      nic.name = value;
    else if (option == "hwaddr")
      nic.hwaddr = lower(value).find('x') == value.npos ? lower(value) : "";
    else if (option != "link" && option != "flags")
      out.notes.push_back("This setting is not taken over: " + key + " = " + value);
  }

  std::map<int, source_nic> nics_;
  std::map<int, std::string> types_;
  int unnumbered_ = -1;
  bool is_shifted_ = true;
};

} // namespace

outcome<migration_source> describe_lxc(const std::string& config, const std::string& rootfs) {
  std::vector<lxc_setting> settings;
  TRY(read_lxc_file(config, settings));
  lxc_translation found;
  for (auto& [key, value] : settings) TRY(found.take(key, value));
  found.finish();
  auto root = rootfs.empty() ? found.rootfs : rootfs;
  if (root.starts_with("dir:") || root.starts_with("btrfs:")) root.erase(0, root.find(':') + 1);
  if (root.starts_with("zfs:")) root = std::filesystem::path{config}.replace_filename("rootfs");
  if (!std::filesystem::is_directory(root) || std::filesystem::is_empty(root))
    return fail(fault::invalid, "The container's root \"" + root +
                                    "\" is not a directory with files; mount it, and name that place with --rootfs");
  auto directory = TRY(describe_directory(root));
  found.out.tree = std::move(directory.tree);
  found.out.tree->ids = std::move(found.ids);
  std::ranges::move(directory.notes, std::back_inserter(found.out.notes));
  return std::move(found.out);
}

} // namespace troupe
