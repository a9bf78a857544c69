#include "backends/host/cdi.hpp"

#include "backends/image/bounded_yaml.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/text.hpp"

#include <filesystem>
#include <nlohmann/json.hpp>
#include <set>
#include <sys/stat.h>
#include <sys/sysmacros.h>

namespace troupe {
namespace {

using nlohmann::json;

constexpr yaml_limits cdi_limits{.bytes = 4 << 20, .nodes = 200'000};
// Their work is not needed: nodes get their modes from the device's options, and the others are optimizations.
constexpr std::string_view harmless_hooks[] = {"chmod", "enable-cuda-compat", "disable-device-node-modification"};

const json& cdi_member(const json& from, const char* name) {
  static const json none;
  return from.is_object() && from.contains(name) ? from[name] : none;
}

std::string cdi_text(const json& value) { return value.is_string() ? value.get<std::string>() : ""; }
std::string cdi_text(const json& from, const char* name) { return cdi_text(cdi_member(from, name)); }

outcome<std::string> absolute_path(std::string path) {
  if (path.starts_with('/') && (path + '/').find("/../") == path.npos) return path;
  return fail(fault::invalid, "the path \"" + path + "\" is not absolute");
}

outcome<host_node> cdi_node(const json& from) {
  host_node out;
  out.path = TRY(absolute_path(cdi_text(from, "path")));
  auto on_host = cdi_text(from, "hostPath").empty() ? out.path : cdi_text(from, "hostPath");
  // The host's node is more recent than the numbers in the file: some drivers get other ones at each boot.
  if (struct stat facts{}; ::stat(on_host.c_str(), &facts) == 0 && (S_ISCHR(facts.st_mode) || S_ISBLK(facts.st_mode))) {
    out.type = S_ISBLK(facts.st_mode) ? 'b' : 'c';
    out.major = major(facts.st_rdev);
    out.minor = minor(facts.st_rdev);
    return out;
  }
  out.type = cdi_text(from, "type") == "b" ? 'b' : 'c';
  parse_into(cdi_text(from, "minor"), out.minor);
  if (parse_into(cdi_text(from, "major"), out.major)) return out;
  return fail(fault::invalid, "the host has no device node " + on_host);
}

outcome<cdi_edits::mount> cdi_mount(const json& from) {
  if (auto type = cdi_text(from, "type"); !type.empty() && type != "bind" && type != "none")
    return fail(fault::unsupported, "a mount of the type " + type + " is not supported");
  cdi_edits::mount out;
  out.source = TRY(absolute_path(cdi_text(from, "hostPath")));
  out.path = TRY(absolute_path(cdi_text(from, "containerPath")));
  for (auto& option : cdi_member(from, "options")) out.readonly |= option == "ro";
  return out;
}

/// The values of "--name value" and "--name=value".
std::vector<std::string> flag_values(const std::vector<std::string>& words, const std::string& flag) {
  std::vector<std::string> out;
  for (size_t at = 0; at < words.size(); ++at) {
    if (words[at] == flag && at + 1 < words.size()) out.push_back(words[at + 1]);
    if (words[at].starts_with(flag + '=')) out.push_back(words[at].substr(flag.size() + 1));
  }
  return out;
}

outcome<void> add_hook(const json& hook, cdi_edits& into) {
  std::vector<std::string> words;
  for (auto& word : cdi_member(hook, "args")) words.push_back(cdi_text(word));
  auto is = [&](std::string_view verb) { return std::ranges::count(words, verb) > 0; };
  if (!is("create-symlinks") && !is("update-ldcache") && std::ranges::none_of(harmless_hooks, is))
    return fail(fault::unsupported,
                "the hook \"" + (words.empty() ? cdi_text(hook, "path") : joined(words, " ")) + "\" is not supported");
  for (auto& link : flag_values(words, "--link")) {
    auto between = link.find("::");
    auto path = TRY(absolute_path(between == link.npos ? "" : link.substr(between + 2)));
    into.links[path] = link.substr(0, between);
  }
  for (auto& directory : flag_values(words, "--folder"))
    into.library_directories.push_back(TRY(absolute_path(directory)));
  return {};
}

outcome<void> add_edits(const json& owner, cdi_edits& into) {
  auto& edits = cdi_member(owner, "containerEdits");
  for (auto& node : cdi_member(edits, "deviceNodes")) into.nodes.push_back(TRY(cdi_node(node)));
  for (auto& mount : cdi_member(edits, "mounts")) into.mounts.push_back(TRY(cdi_mount(mount)));
  for (auto& hook : cdi_member(edits, "hooks")) TRY(add_hook(hook, into));
  for (auto& entry : cdi_member(edits, "env"))
    if (auto text = cdi_text(entry); text.find('=') != text.npos)
      into.environment[text.substr(0, text.find('='))] = text.substr(text.find('=') + 1);
  return {};
}

/// The one with the highest priority first.
std::vector<std::string> specification_files(const std::vector<std::string>& directories) {
  std::vector<std::string> out;
  for (auto& directory : directories) {
    std::set<std::string> sorted;
    std::error_code none;
    for (auto& entry : std::filesystem::directory_iterator{directory, none})
      if (auto ending = entry.path().extension(); ending == ".json" || ending == ".yaml") sorted.insert(entry.path());
    out.insert(out.begin(), sorted.begin(), sorted.end());
  }
  return out;
}

} // namespace

bool is_cdi_name(std::string_view text) {
  auto slash = text.find('/'), equals = text.find('=');
  return slash > 0 && slash != text.npos && equals != text.npos && slash + 1 < equals && equals + 1 < text.size();
}

outcome<cdi_edits> read_cdi_device(const std::string& name, const std::vector<std::string>& directories) {
  auto kind = name.substr(0, name.find('=')), wanted = name.substr(name.find('=') + 1);
  std::string unreadable; // another vendor's file must not get in the way
  for (auto& file : specification_files(directories)) {
    auto spec = read_whole_file(file).and_then([&](auto&& text) { return json_of_yaml(text, file, cdi_limits); });
    if (!spec) unreadable = "; " + spec.error().message;
    if (!spec || cdi_text(*spec, "kind") != kind) continue;
    for (auto& device : cdi_member(*spec, "devices")) {
      if (cdi_text(device, "name") != wanted) continue;
      cdi_edits out;
      auto read = add_edits(*spec, out).and_then([&] { return add_edits(device, out); });
      return read ? outcome<cdi_edits>{out} : fail(read.error().code, file + ": " + read.error().message);
    }
  }
  return fail(fault::invalid, "no CDI specification in " + joined(directories, " or ") + " has the device " + name +
                                  "; create one with \"nvidia-ctk cdi generate\" or \"amd-ctk cdi generate\"" +
                                  unreadable);
}

} // namespace troupe
