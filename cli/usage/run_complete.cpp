#include "cli/list/text.hpp"
#include "cli/remote/configuration.hpp"
#include "cli/resources/standard_commands.hpp"
#include "cli/usage/completions.hpp"
#include "cli/usage/parser.hpp"
#include "cli/usage/runs.hpp"
#include "messages/config_key.hpp"

#include <algorithm>
#include <iostream>
#include <iterator>
#include <unistd.h>

namespace troupe {

namespace {

constexpr unsigned patience_seconds = 2; // then nothing is completed: nobody waits for that

/// The collection that has the names for an argument; empty if there is none.
std::string_view collection_of(const std::string& argument, const resource_kind* own) {
  static const std::map<std::string_view, std::string_view> others{
      {"INSTANCE", "/1.0/instances"},      {"SOURCE", "/1.0/instances"},
      {"IMAGE", "/1.0/images/aliases"},    {"SINK", "/1.0/sinks"},
      {"--storage", "/1.0/storage-pools"}, {"--target-project", "/1.0/projects"},
      {"MEMBER", "/1.0/cluster/members"},  {"--target", "/1.0/cluster/members"}};
  if (auto at = others.find(argument); at != others.end()) return at->second;
  if (argument == "JOB") return own ? own->collection() : "/1.0/backup-jobs";
  for (auto* kind : command_kinds())
    if (kind->parent.empty() && (argument == argument_of(*kind) || argument == "--" + kind->event_prefix()))
      return kind->collection();
  return {};
}

constexpr std::string_view files[] = {"FILE", "DIR", "DISK", "--dir", "--certificate", "--key", "--waivers"};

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
  for (auto each : split_nonempty(of.choices, ' ')) offer(std::string{each}, typed);
  if (std::find(std::begin(files), std::end(files), name) != std::end(files)) std::cout << ":files\n";
  if (name == "REMOTE") offer_remotes(typed, true, of.what == argument::kind::positional ? ":" : "");
  if (auto path = collection_of(name, call.kind); !path.empty()) {
    offer_all(complete_name(call, path, typed), typed);
    if (!is_option(of) && name != "SINK") offer_remotes(typed, name == "IMAGE", ":");
  }
  if (name == "ENTITY" || name == "RESOURCE" || name == "--entity") offer_all(complete_entity(call, typed), typed);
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
  bool of_server = is_key || name.name.empty();
  if (auto found = find_remote(call, is_key ? "" : first))
    offer_all(complete_key(*found, of_server ? "/1.0" : "/1.0/instances", of_server ? "server" : "instance", verb),
              typed);
}

/// The names and keys of a standard command. Arguments are matched by position, because the last word of a title need
/// not be unique.
void offer_standard(const parsed_line& line, std::string_view verb, const std::string& typed) {
  auto& call = line.call;
  auto lineage = call.kind->lineage();
  auto position = static_cast<size_t>(line.next - line.at.row->arguments.data());
  if (verb == "create" && position + 1 >= lineage.size() && position > 0) return;
  if (position == 0) {
    offer_all(complete_name(call, lineage[0]->collection(), typed), typed);
    return offer_remotes(typed, false, ":");
  }
  auto all = find_collection(*lineage[std::min(position, lineage.size() - 1)], call);
  if (!all) return;
  if (position < lineage.size()) return void(offer_all(names_in(all->on, all->path, ""), typed));
  auto& name = call.text(name_arguments(*call.kind).back());
  auto found = lineage.size() == 1 ? find_remote(call, name) : remote_name{all->on, name};
  if (found && has_word("get set unset create", verb))
    offer_all(complete_key(*found, all->path, call.kind->event_prefix(), verb), typed);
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
  if (call.kind && name != "REMOTE") return offer_standard(line, verb, typed);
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
