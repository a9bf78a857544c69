#include "cli/base/tar_file.hpp"
#include "cli/doctor/doctor.hpp"
#include "cli/http/server.hpp"
#include "cli/list/output.hpp"
#include "messages/config_key.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/text.hpp"

#include <set>

namespace troupe {

using nlohmann::json;

namespace {

constexpr off_t log_bytes_max = 2 << 20;
constexpr std::string_view omitted = "(omitted)";

// Keys whose values are no free text and no credentials. All other values are left out.
constexpr std::string_view reported_keys =
    "block.* boot.* bridge.* btrfs.* cluster.* core.https_address dns.mode features.* hwaddr image.architecture "
    "image.name image.os image.release "
    "image.type image.variant io.* ipv4.* ipv6.* limits.* lvm.* maintenance migration.* mtu name network nictype "
    "parent path pool "
    "readonly restricted* security.idmap.* security.nesting security.privileged security.protection.* "
    "security.secureboot "
    "shift size* snapshots.* source type vlan volatile.base_image volatile.initial_source volatile.last_state.* "
    "volatile.uuid volatile.NAME.host_name volume.* zfs.*";

constexpr std::pair<const char*, const char*> reported_urls[] = {
    {"server", "/1.0"},
    {"members", "/1.0/cluster/members?recursion=1"},
    {"projects", "/1.0/projects?recursion=1"},
    {"pools", "/1.0/storage-pools?recursion=1"},
    {"networks", "/1.0/networks?recursion=1"},
    {"profiles", "/1.0/profiles?recursion=1&all-projects=true"},
    {"instances", "/1.0/instances?recursion=1&all-projects=true"},
    {"warnings", "/1.0/warnings?recursion=1&all-projects=true"},
};

// Of a URL, only the scheme and the host stay: webhooks have their tokens in the path.
std::string without_url_secrets(std::string text) {
  for (size_t at = 0; (at = text.find("://", at)) != std::string::npos;) {
    at += 3;
    auto rest = text.substr(at, text.find_first_of(" \"\\\n", at) - at);
    auto authority = rest.substr(0, rest.find_first_of("/?#"));
    text.replace(at, rest.size(), rest.find('@') == std::string::npos ? authority : omitted);
  }
  return text;
}

class redaction {
public:
  void omit_values(json& value, bool in_config = false) {
    for (auto at = value.begin(); value.is_structured() && at != value.end(); ++at) {
      auto key = value.is_object() ? at.key() : "";
      if (!at->is_string())
        omit_values(*at, in_config || key.ends_with("config") || key.ends_with("devices"));
      else if (in_config ? !matches_key(reported_keys, key) : has_word("description start_error", key))
        omit(at->get_ref<std::string&>(), in_config);
      else if (key != "last_message")
        shown_.emplace(at->get<std::string>());
    }
  }

  // An error message can quote any part of a value.
  std::string scrubbed(std::string text) const {
    text = without_url_secrets(std::move(text));
    std::string out;
    for_each_word(text, [&](const std::string& word) {
      out += hidden_.contains(word) && !shown_.contains(word) ? omitted : word;
    });
    return out;
  }

  json scrubbed_messages(json list, const char* key) const {
    for (auto& one : list)
      if (one.contains(key)) one[key] = scrubbed(one[key]);
    return list;
  }

private:
  // Each separator is a word too.
  static void for_each_word(std::string_view text, const std::function<void(const std::string&)>& take) {
    for (size_t size = 0; !text.empty(); text.remove_prefix(size)) {
      size = std::clamp<size_t>(text.find_first_of(" \t\r\n\"'`,=:;./\\()[]{}<>"), 1, text.size());
      take(std::string{text.substr(0, size)});
    }
  }

  void omit(std::string& value, bool everywhere) {
    constexpr size_t shortest = 5; // shorter ones are words of any log
    for_each_word(everywhere ? value : "", [&](const std::string& word) {
      if (word.size() >= shortest) hidden_.insert(word);
    });
    if (!value.empty()) value = omitted;
  }

  std::set<std::string> hidden_, shown_; // the words of omitted values; the values that the report has anyway
};

// A refused value is in no config, so the text of a refusal and all other quotations are left out.
std::string without_quotations(std::string_view line) {
  auto fields = line.rfind(" request=\"");
  if (auto at = line.find(" Refused: "); at != std::string_view::npos)
    return std::string{line.substr(0, at)} + " Refused" +
           std::string{fields == std::string_view::npos ? "" : split(line.substr(fields), '?')[0]};
  auto first = line.find('"'), last = line.rfind('"');
  return first == last ? std::string{line} : std::string{line}.replace(first + 1, last - first - 1, omitted);
}

outcome<std::string> end_of_log(const std::string& path) {
  auto file = TRY(open_path(path, O_RDONLY));
  bool is_cut = lseek(file.get(), -log_bytes_max, SEEK_END) > 0;
  auto text = TRY(read_all(file.get(), path));
  std::string out;
  for (auto line : split_nonempty(text, '\n'))
    if (!std::exchange(is_cut, false)) out += without_quotations(line) + '\n';
  return out;
}

} // namespace

outcome<void> write_bug_report(const std::string& path, const diagnosis& found, const std::string& dir,
                               const interrupt& stop) {
  json answers;
  for (auto [name, url] : reported_urls) {
    auto answer = ask_daemon(dir, url, stop);
    answers[name] = answer ? *answer : json{{"error", answer.error().message}};
    if (answers["server"].contains("error")) break;
  }
  redaction secrets;
  secrets.omit_values(answers);
  answers["warnings"] = secrets.scrubbed_messages(answers["warnings"], "last_message");
  answers["findings"] = secrets.scrubbed_messages(found.findings, "message");
  auto archive = TRY(tar_file::create(path, tar_file::compression::gzip, time(nullptr)));
  for (const auto& answer : answers.items())
    TRY(archive.file("troupe-report/" + answer.key() + ".json",
                     without_url_secrets(to_json_text(answer.value())) + '\n'));
  auto add = [&](const std::string& file, const outcome<std::string>& content) {
    return archive.file("troupe-report" + file.substr(file.rfind('/')),
                        content ? *content : content.error().message + '\n');
  };
  for (const char* file :
       {"/etc/os-release", "/proc/version", "/proc/meminfo", "/proc/modules", "/usr/share/doc/troupe/bundled/versions"})
    TRY(add(file, read_whole_file(file)));
  auto log = dir + "/logs/troupe.log";
  TRY(add(log, end_of_log(log).map([&](const std::string& text) { return secrets.scrubbed(text); })));
  return archive.finish();
}

} // namespace troupe
