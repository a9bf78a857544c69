#include "cli/files/place.hpp"

#include "messages/json_read.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

#include <format>
#include <nlohmann/json.hpp>

namespace troupe {

using nlohmann::json;

namespace {

std::string header_of(const http_reply& head, const char* name) {
  auto at = head.headers.find(name);
  return at == head.headers.end() ? std::string{} : at->second;
}

file_facts facts_of(const http_reply& head) {
  auto mode = header_of(head, "x-lxd-mode");
  return {header_of(head, "x-lxd-type"),
          mode.empty() ? 0644 : static_cast<mode_t>(std::strtoul(mode.c_str(), nullptr, 8) & 07777),
          std::strtoull(header_of(head, "content-length").c_str(), nullptr, 10),
          parse_number<long>(header_of(head, "x-lxd-uid")).value_or(0),
          parse_number<long>(header_of(head, "x-lxd-gid")).value_or(0)};
}

} // namespace

std::string place::url(const std::string& below, const std::string& query) const {
  return on.url(collection + '/' + percent_encoded(owner) + below, query);
}

std::string place::target(const std::string& at) const { return url("/files", "path=" + percent_encoded(at)); }

outcome<place> find_place(const invocation& call, const std::string& typed) {
  bool in_volume = call.values.contains("POOL");
  auto found = TRY(find_remote(call, in_volume ? call.text("POOL") : typed));
  const auto& name = in_volume ? typed : found.name;
  auto slash = name.find('/');
  if (slash == std::string::npos || slash == 0)
    return call.misuse("\"" + typed + "\" is not a path in " +
                       (in_volume ? "a volume: use VOLUME/PATH, like data/index.html"
                                  : "an instance: use INSTANCE/PATH, like web/etc/hosts"));
  auto collection =
      in_volume ? "/1.0/storage-pools/" + percent_encoded(found.name) + "/volumes/custom" : "/1.0/instances";
  auto path = name.substr(slash);
  bool ends = path.ends_with('/');
  while (path.size() > 1 && path.ends_with('/')) path.pop_back();
  return place{found.on, collection, name.substr(0, slash), path, ends};
}

std::string join_path(const std::string& folder, const std::string& name) {
  return folder.ends_with('/') ? folder + name : folder + "/" + name;
}

std::string last_part(const std::string& path) {
  auto end = path.find_last_not_of('/');
  if (end == std::string::npos) return {};
  auto begin = path.rfind('/', end);
  return path.substr(begin == std::string::npos ? 0 : begin + 1,
                     end - (begin == std::string::npos ? 0 : begin + 1) + 1);
}

outcome<file_facts> fetch_file(const place& at, const std::string& path,
                               const std::function<outcome<void>(const file_facts&)>& head, const body_taker& taker) {
  file_facts facts;
  http_call get{.target = at.target(path)};
  get.taker = taker;
  get.on_head = [&](const http_reply& reply) {
    facts = facts_of(reply);
    return head ? head(facts) : outcome<void>{};
  };
  auto done = at.on.at.download(get);
  if (!done) return tl::unexpected{error{done.error().code, at.owner + path + ": " + done.error().message}};
  return facts;
}

outcome<small_file> fetch_small(const place& at, const std::string& path) {
  small_file out;
  auto got = fetch_file(at, path, {}, [&](std::string_view, std::string_view bytes) -> outcome<void> {
    out.content += bytes;
    return {};
  });
  if (!got) return tl::unexpected{got.error()};
  out.facts = *got;
  if (out.facts.type != "directory") return out;
  auto envelope = parse_json_text(out.content).value_or(json{});
  auto names = envelope.is_object() ? envelope.value("metadata", json::array()) : json::array();
  for (auto& name : names) { // nothing that leads elsewhere
    auto text = name.is_string() ? name.get<std::string>() : "";
    if (!text.empty() && text != "." && text != ".." && text.find('/') == std::string::npos) out.names.push_back(text);
  }
  return out;
}

outcome<std::optional<file_facts>> look_at(const place& at, const std::string& path) {
  auto reply = TRY(at.on.at.http().send({.method = "HEAD", .target = at.target(path)}));
  if (reply.status != 200) return std::nullopt; // the call that follows says why
  return facts_of(reply);
}

outcome<void> send_file(const place& at, const std::string& path, const char* type, const file_rights& rights,
                        std::vector<body_piece> content, const std::function<void(uint64_t, uint64_t)>& progress) {
  http_call post{.method = "POST", .target = at.target(path)};
  post.headers = {{"X-LXD-type", type}, {"Content-Type", "application/octet-stream"}};
  if (rights.uid) post.headers.emplace_back("X-LXD-uid", std::to_string(*rights.uid));
  if (rights.gid) post.headers.emplace_back("X-LXD-gid", std::to_string(*rights.gid));
  // With a 0 first, or the server reads it as decimal.
  if (rights.mode) post.headers.emplace_back("X-LXD-mode", std::format("0{:o}", *rights.mode & 07777));
  if (!rights.modified.empty()) post.headers.emplace_back("X-LXD-modify-perm", joined(rights.modified, ","));
  post.body = std::move(content);
  post.progress = progress;
  auto done = at.on.at.request(post);
  if (!done) return tl::unexpected{error{done.error().code, at.owner + path + ": " + done.error().message}};
  return {};
}

outcome<void> make_folders(const place& at, const std::string& path, const file_rights& rights) {
  for (size_t end = path.find('/', 1); !path.empty(); end = path.find('/', end + 1)) {
    auto folder = path.substr(0, end);
    if (folder != "/") TRY(send_file(at, folder, "directory", rights, {}));
    if (end == std::string::npos) break;
  }
  return {};
}

} // namespace troupe
