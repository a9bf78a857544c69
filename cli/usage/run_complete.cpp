#include "cli/list/text.hpp"
#include "cli/remote/configuration.hpp"
#include "cli/usage/completions.hpp"
#include "cli/usage/parser.hpp"
#include "cli/usage/runs.hpp"

#include <algorithm>
#include <iostream>
#include <iterator>
#include <sstream>
#include <unistd.h>

namespace troupe {

namespace {

constexpr unsigned patience_seconds = 2; // then nothing is completed: nobody waits for that

struct collection {
  std::string_view argument, path;
};
constexpr collection collections[] = {
    {"INSTANCE", "/1.0/instances"}, {"SOURCE", "/1.0/instances"},       {"IMAGE", "/1.0/images/aliases"},
    {"PROFILE", "/1.0/profiles"},   {"--profile", "/1.0/profiles"},     {"NETWORK", "/1.0/networks"},
    {"--network", "/1.0/networks"}, {"POOL", "/1.0/storage-pools"},     {"--storage", "/1.0/storage-pools"},
    {"PROJECT", "/1.0/projects"},   {"--project", "/1.0/projects"},     {"--target-project", "/1.0/projects"},
    {"SINK", "/1.0/events/sinks"},  {"MEMBER", "/1.0/cluster/members"}, {"--target", "/1.0/cluster/members"},
};
constexpr std::string_view files[] = {"FILE", "DIR", "DISK", "--dir", "--certificate", "--key", "--waivers"};

/// The groups of commands that get, set and unset keys, and the argument that names the resource.
struct configurable {
  std::string_view group, argument, collection;
};
constexpr configurable configurables[] = {
    {"profile", "PROFILE", "/1.0/profiles"},
    {"network", "NETWORK", "/1.0/networks"},
    {"storage", "POOL", "/1.0/storage-pools"},
    {"project", "PROJECT", "/1.0/projects"},
};

/// Guests choose the names of their files, so words with control characters are left out.
void offer(const std::string& word, const std::string& typed, const std::string& about = "") {
  if (word.starts_with(typed) && word.find_first_of("\n\t") == std::string::npos && printable(word) == word)
    std::cout << word << (about.empty() ? "" : "\t") << about << '\n';
}

void offer_words(const std::string& path, const std::string& typed) {
  for (auto& each : words_below(path)) offer(each.word, typed, each.summary);
}

void offer_options(const tree_place& at, const std::string& typed) {
  auto all = [&](std::span<const argument> options) {
    for (auto& each : options)
      if (is_option(each)) offer(long_name(each), typed, each.help);
  };
  if (at.row) all(at.row->arguments);
  all(common_options());
}

/// Returns whether one of the words fits.
bool offer_all(const completions& words, const std::string& typed) {
  for (auto& word : words) offer(word, typed);
  return std::ranges::any_of(words, [&](auto& word) { return word.starts_with(typed); });
}

void offer_remotes(const std::string& typed, bool with_images, const char* end) {
  auto known = client_configuration::load();
  if (!known || typed.find(':') != std::string::npos) return;
  for (auto& each : known->remotes())
    if ((with_images || each.protocol != "simplestreams") && !(*end && each.name == "local"))
      offer(each.name + end, typed, each.address);
}

void offer_values(const invocation& call, const argument& of, const std::string& typed) {
  auto name = long_name(of);
  std::istringstream choices{of.choices};
  for (std::string each; choices >> each;) offer(each, typed);
  if (std::find(std::begin(files), std::end(files), name) != std::end(files)) std::cout << ":files\n";
  if (name == "REMOTE") offer_remotes(typed, true, of.what == argument::kind::positional ? ":" : "");
  for (auto& each : collections)
    if (each.argument == name) {
      offer_all(complete_name(call, each.path, typed), typed);
      if (!is_option(of)) offer_remotes(typed, name == "IMAGE", ":");
    }
  if (name == "ENTITY" || name == "--entity") offer_all(complete_entity(call, typed), typed);
}

/// `config get`, `set` and `unset` take an instance or a remote before the keys, unless these are the server's.
void offer_config_words(const invocation& call, std::string_view verb, const std::string& typed) {
  if (call.words.empty()) {
    offer_all(complete_name(call, "/1.0/instances", typed), typed);
    offer_remotes(typed, false, ":");
    if (typed.empty()) return; // the server's keys would hide the instances
  }
  auto first = call.words.empty() ? "" : call.words[0];
  auto name = split_name(first.substr(0, first.find('=')));
  bool is_key = !name.has_remote && first.find_first_of(".=") != first.npos;
  auto* collection = is_key || name.name.empty() ? "/1.0" : "/1.0/instances";
  offer_all(complete_key(call, collection, is_key ? "" : first, verb), typed);
}

/// The first word of `file push` is on this host, and that of `file pull` in an instance. Later words may be either.
void offer_files(const invocation& call, std::string_view verb, const std::string& typed) {
  bool may_be_inside = verb != "push" || !call.words.empty();
  bool may_be_here = verb == "push" || (verb == "pull" && !call.words.empty());
  if (may_be_inside && offer_all(complete_path(call, typed), typed)) return;
  if (may_be_here)
    std::cout << ":files\n";
  else
    offer_remotes(typed, false, ":");
}

/// Offers what the positional `next` of a command may be, where that depends on the words before it.
void offer_positional(const parsed_line& line, const std::string& typed) {
  auto& call = line.call;
  std::string_view path = line.at.path, name = line.next->name;
  auto space = path.rfind(' ');
  auto group = path.substr(0, space == path.npos ? 0 : space), verb = path.substr(space + 1);
  if (group == "file") return offer_files(call, verb, typed);
  if (group == "config" && name == "WORDS") return offer_config_words(call, verb, typed);
  for (auto& each : configurables)
    if (each.group == group && verb != "create" && (name == "KEY" || name == "SETTINGS"))
      offer_all(complete_key(call, each.collection, call.text(each.argument), verb), typed);
  if (name.starts_with("DEVICE") && verb != "add") {
    if (group == "config device")
      offer_all(complete_device(call, "/1.0/instances", call.text("INSTANCE"), verb == "override"), typed);
    if (group == "profile device")
      offer_all(complete_device(call, "/1.0/profiles", call.text("PROFILE"), false), typed);
  }
  if (name == "SNAPSHOT" && !call.text("INSTANCE").empty())
    offer_all(complete_snapshot(call, call.text("INSTANCE")), typed);
  offer_values(call, *line.next, typed);
}

} // namespace

outcome<void> run_complete(const invocation& call) {
  ::alarm(patience_seconds);
  struct in_time {
    ~in_time() { ::alarm(0); }
  } done;
  if (call.words.empty()) return {};
  auto typed = call.words.back();
  auto line = parse_line({call.words.begin(), call.words.end() - 1});
  line.call.dir = call.dir;
  line.call.dir_is_named = call.dir_is_named;
  if (line.unfinished) {
    offer_values(line.call, *line.unfinished, typed);
  } else if (typed.starts_with('-')) {
    offer_options(line.at, typed);
  } else if (!line.at.row) {
    offer_words(line.at.path, typed);
  } else if (std::string_view{line.at.row->name} == "help") {
    tree_place at;
    for (auto& word : line.call.words) go_down(at, word);
    offer_words(at.path, typed);
  } else {
    if (line.call.words.empty()) offer_words(line.at.path, typed); // a command that is a group as well
    if (line.next) offer_positional(line, typed);
  }
  return {};
}

} // namespace troupe
