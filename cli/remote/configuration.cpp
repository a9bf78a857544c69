#include "cli/remote/configuration.hpp"

#include "cli/base/arriving_file.hpp"
#include "cli/list/output.hpp"
#include "cli/remote/yaml_reader.hpp"
#include "cli/yaml/syntax.hpp"

#include <algorithm>
#include <cerrno>
#include <fcntl.h>
#include <filesystem>
#include <sys/file.h>

namespace troupe {

using nlohmann::json;
namespace fs = std::filesystem;

namespace {

/// Those that the stock client always knows.
const remote_entry built_in[] = {
    {"local", "unix://", "lxd", "default", "", false, true},
    {"ubuntu", "https://cloud-images.ubuntu.com/releases", "simplestreams", "default", "", true, true},
    {"ubuntu-daily", "https://cloud-images.ubuntu.com/daily", "simplestreams", "default", "", true, true},
    {"ubuntu-minimal", "https://cloud-images.ubuntu.com/minimal/releases", "simplestreams", "default", "", true, true},
    {"ubuntu-minimal-daily", "https://cloud-images.ubuntu.com/minimal/daily", "simplestreams", "default", "", true,
     true},
};

std::string environment(const char* name) {
  const char* set = std::getenv(name);
  return set ? set : "";
}

/// What the stock client writes when there is no file.
json first_content() {
  return {{"default-remote", "local"},
          {"remotes",
           {{"images", {{"addr", "https://images.lxd.canonical.com"}, {"protocol", "simplestreams"}, {"public", true}}},
            {"local", {{"addr", "unix://"}, {"public", false}}}}},
          {"aliases", json::object()}};
}

/// The snap's client has a folder of its own.
std::string usual_folder() {
  auto home = environment("HOME");
  auto own = home + "/.config/lxc", of_snap = home + "/snap/lxd/common/config";
  std::error_code ignored;
  return !fs::exists(own, ignored) && fs::exists(of_snap, ignored) ? of_snap : own;
}

std::string configuration_folder() {
  auto folder = environment("LXD_CONF");
  return folder.empty() ? usual_folder() : folder;
}

/// Nothing of a file that is not there.
outcome<std::string> read_whole(const std::string& path) {
  unique_fd file{::open(path.c_str(), O_RDONLY | O_CLOEXEC)};
  if (!file && (errno == ENOENT || errno == ENOTDIR)) return std::string{};
  std::string out;
  char part[4096];
  ssize_t got = file ? 1 : -1;
  while (got > 0 && (got = ::read(file.get(), part, sizeof part)) > 0) out.append(part, static_cast<size_t>(got));
  return got == 0 ? outcome<std::string>{out} : fail_errno(errno, "Cannot read " + path);
}

std::string text_in(const json& object, const char* key, const std::string& fallback) {
  auto at = object.find(key);
  return at != object.end() && at->is_string() && !at->get_ref<const std::string&>().empty() ? at->get<std::string>()
                                                                                             : fallback;
}

remote_entry entry_of(const std::string& name, const json& of) {
  return {name,
          text_in(of, "addr", ""),
          text_in(of, "protocol", "lxd"),
          text_in(of, "project", "default"),
          text_in(of, "auth_type", ""),
          of.contains("public") && of["public"] == true,
          false};
}

/// Null where a map belongs is an empty map, as the stock client writes it.
outcome<void> want_map(json& member, const std::string& what) {
  if (member.is_null()) member = json::object();
  if (member.is_object()) return {};
  return fail(fault::invalid,
              what + " must be a map" + (member.is_string() ? whitespace_hint(member.get<std::string>()) : ""));
}

} // namespace

typed_name split_name(std::string_view typed) {
  auto colon = typed.find(':');
  if (colon == std::string_view::npos || typed.find('/') < colon) return {{}, std::string{typed}, false};
  return {std::string{typed.substr(0, colon)}, std::string{typed.substr(colon + 1)}, true};
}

outcome<client_configuration> client_configuration::load() {
  auto folder = configuration_folder();
  auto text = read_whole(folder + "/config.yml");
  return text ? read(*text, folder) : tl::unexpected{text.error()};
}

outcome<void> client_configuration::update(const std::function<outcome<void>(client_configuration&)>& change) {
  auto lock = lock_configuration(configuration_folder());
  if (!lock) return tl::unexpected{lock.error()};
  auto known = load();
  if (!known) return tl::unexpected{known.error()};
  if (auto done = change(*known); !done) return done;
  return known->save();
}

outcome<client_configuration> client_configuration::read(const std::string& text, std::string folder) {
  auto file = folder + "/config.yml";
  auto content = yaml_to_json(text, file);
  if (!content) return tl::unexpected{content.error()};
  if (content->is_null()) *content = first_content();
  if (auto fine = want_map(*content, file); !fine) return tl::unexpected{fine.error()};
  auto& remotes = (*content)["remotes"];
  if (auto fine = want_map(remotes, file + ": remotes"); !fine) return tl::unexpected{fine.error()};
  for (auto& [name, remote] : remotes.items())
    if (auto fine = want_map(remote, file + ": the remote " + name); !fine) return tl::unexpected{fine.error()};
  return client_configuration{std::move(folder), std::move(*content)};
}

std::string client_configuration::default_remote() const { return text_in(content_, "default-remote", "local"); }

std::vector<remote_entry> client_configuration::remotes() const {
  std::map<std::string, remote_entry> all;
  for (auto& each : built_in) all.emplace(each.name, each);
  for (auto& [name, remote] : content_["remotes"].items())
    if (auto& at = all[name]; !at.is_built_in || remote.contains("addr")) {
      auto was = at;
      at = entry_of(name, remote);
      at.is_built_in = was.is_built_in && was.address == at.address;
    }
  std::vector<remote_entry> out;
  out.reserve(all.size());
  for (auto& [name, entry] : all) out.push_back(entry);
  return out;
}

outcome<remote_entry> client_configuration::find(const std::string& name) const {
  std::string known;
  for (auto& each : remotes()) {
    if (each.name == name) return each;
    known += (known.empty() ? "" : ", ") + each.name;
  }
  return fail(fault::not_found, "There is no remote \"" + name + "\": the remotes are " + known +
                                    ". To add it: troupe remote add " + name + " ADDRESS-OR-TOKEN");
}

void client_configuration::put(const remote_entry& entry) {
  auto& at = content_["remotes"][entry.name];
  if (!at.is_object()) at = json::object();
  at["addr"] = entry.address;
  at["protocol"] = entry.protocol;
  at["public"] = entry.is_public;
  if (!entry.auth_type.empty()) at["auth_type"] = entry.auth_type;
  if (entry.project != "default" || at.contains("project")) at["project"] = entry.project;
}

void client_configuration::remove(const std::string& name) { content_["remotes"].erase(name); }

void client_configuration::rename(const std::string& from, const std::string& to) {
  auto& all = content_["remotes"];
  all[to] = all[from];
  all.erase(from);
  if (default_remote() == from) set_default(to);
}

std::map<std::string, std::string> client_configuration::aliases() const {
  std::map<std::string, std::string> out;
  if (auto all = content_.find("aliases"); all != content_.end() && all->is_object())
    for (auto& [name, target] : all->items())
      if (target.is_string()) out[name] = target.get<std::string>();
  return out;
}

void client_configuration::set_alias(const std::string& name, const std::string& target) {
  auto& all = content_["aliases"];
  if (!all.is_object()) all = json::object();
  all[name] = target;
  if (target.empty()) all.erase(name);
}

std::string client_configuration::text() const { return to_yaml(content_); }

outcome<void> client_configuration::save() const {
  std::error_code problem;
  auto file = fs::canonical(folder_ + "/config.yml", problem); // it may be a link to where somebody keeps such files
  if (problem) return replace_file(folder_, "config.yml", text(), 0600);
  return replace_file_as_it_was(file.parent_path(), file.filename(), text());
}

outcome<unique_fd> lock_configuration(const std::string& folder) {
  std::error_code problem;
  fs::create_directories(folder, problem);
  if (problem) return fail(fault::backend_failed, "Cannot create the directory " + folder + ": " + problem.message());
  unique_fd lock{::open(folder.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC)};
  int failed = lock ? ::flock(lock.get(), LOCK_EX) : -1;
  while (failed != 0 && errno == EINTR) failed = ::flock(lock.get(), LOCK_EX);
  if (failed != 0) return fail_errno(errno, "Cannot lock " + folder);
  return lock;
}

} // namespace troupe
