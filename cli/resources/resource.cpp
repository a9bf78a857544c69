#include "cli/resources/resource.hpp"

#include "cli/base/editor.hpp"
#include "cli/list/output.hpp"
#include "cli/list/text.hpp"
#include "cli/resources/resource_yaml.hpp"
#include "cli/tasks/dry_run.hpp"
#include "messages/config_key.hpp"
#include "messages/json_read.hpp"
#include "messages/json_text.hpp"
#include "messages/try.hpp"

#include <algorithm>
#include <iostream>
#include <iterator>
#include <nlohmann/json.hpp>
#include <unistd.h>

namespace troupe {

using nlohmann::json;

namespace {

constexpr int changes_max = 10; // by others, while we try ours

/// A resource as the server has it, and which version of it that is.
struct version {
  json value;
  std::string etag;
};

/// "Profile not found" does not say which.
error with_name(const resource& one, error refused) {
  if (refused.message.ends_with(" not found") && !refused.message.ends_with("\" not found"))
    refused.message += ": " + one.name;
  return refused;
}

outcome<version> read_version(const resource& one) {
  http_call call{.target = one.url()};
  auto reply = TRY(one.on.at.http().send(call));
  auto envelope = parse_json_text(reply.body).value_or(json{});
  if (reply.status != 200 || !envelope.is_object() || !envelope.contains("metadata")) {
    auto again = one.on.at.request(call); // which knows what to say of it
    if (!again) return tl::unexpected{with_name(one, again.error())};
    envelope = std::move(*again);
  }
  auto etag = reply.headers.find("etag");
  return version{std::move(envelope["metadata"]), etag == reply.headers.end() ? "" : etag->second};
}

json writable_part(const resource& one, const json& all) {
  json out = json::object();
  for (auto& field : one.writable)
    if (auto at = all.find(field.name); at != all.end() && !at->is_null()) out[field.name] = *at;
  return out;
}

outcome<void> put(const resource& one, const json& wanted, const std::string& etag) {
  http_call call{.method = "PUT", .target = one.url()};
  call.headers.emplace_back("Content-Type", "application/json");
  if (!etag.empty()) call.headers.emplace_back("If-Match", etag);
  call.body.emplace_back(dump_json(wanted));
  auto envelope = TRY(one.on.at.request(call));
  if (envelope.value("type", "") != "async") return {};
  auto done = one.on.at.finish(envelope);
  return done ? outcome<void>{} : tl::unexpected{done.error()};
}

/// The server accepts any change of an instance's volatile keys, and ignores it for most of them.
outcome<void> warn_of_ignored_keys(const resource& one, const json& before, const json& wanted) {
  if (one.noun != "instance") return {};
  auto value_in = [](const json& of, const std::string& key) {
    return of.value("config", json::object()).value(key, "");
  };
  auto keys = before.value("config", json::object());
  keys.update(wanted.value("config", json::object()));
  for (const auto& [key, value] : keys.items()) {
    if (!key.starts_with("volatile.") || value_in(wanted, key) == value_in(before, key)) continue;
    if (value_in(TRY(read_version(one)).value, key) == value_in(before, key))
      std::cerr << "Warning: " << printable(key) << " is unchanged, because only the server sets it\n";
  }
  return {};
}

/// After a mistake in an editor: whether the user wants to go on with his text.
bool edits_again(const error& mistake) {
  if (!isatty(STDIN_FILENO)) return false;
  std::cerr << "Error: " << printable(mistake.message) << "\nPress Enter to edit the text again, or Ctrl+C to cancel"
            << std::endl;
  std::string line;
  return static_cast<bool>(std::getline(std::cin, line));
}

/// From the standard input. A file ends with a line break, which is no part of a password for another server.
std::string read_value_of(const std::string& key) {
  std::string value{std::istreambuf_iterator<char>{std::cin}, {}};
  if (has_word("loki.auth.password oidc.client.secret", key)) value.erase(value.find_last_not_of("\r\n") + 1);
  return value;
}

} // namespace

outcome<json> read_resource(const resource& one) {
  return one.on.at.get(one.url()).map_error([&](error refused) { return with_name(one, std::move(refused)); });
}

outcome<void> change_resource(const resource& one, const resource_change& change) {
  for (int left = changes_max;; --left) {
    auto present = TRY(read_version(one));
    auto before = writable_part(one, present.value), after = before;
    TRY(change(after));
    if (after == before) return {};
    auto done = put(one, after, present.etag);
    if (done) return warn_of_ignored_keys(one, before, after);
    if (done.error().code != fault::precondition || left == 0) return done;
  }
}

outcome<void> request_change(const resource& one, const std::string& method, const json& body) {
  auto done = one.on.at.change(method, one.url(), body);
  return done ? outcome<void>{} : tl::unexpected{with_name(one, done.error())};
}

outcome<void> destroy_data(const resource& one, const invocation& call, const std::string& method, const json& body) {
  return run_destructive(call, one.on, "The " + one.title(), method, one.path, body).map_error([&](const error& why) {
    return with_name(one, why);
  });
}

outcome<void> create_resource(const remote& on, const std::string& collection, const json& body) {
  auto done = on.at.change("POST", on.url(collection), body);
  return done ? outcome<void>{} : tl::unexpected{done.error()};
}

outcome<void> edit_resource(const resource& one) {
  auto present = read_version(one);
  if (!present) return tl::unexpected{present.error()};
  auto before = writable_part(one, present->value);
  auto shown = "# The " + one.title() + ", as YAML. Lines that start with # are ignored.\n" + to_yaml(before);
  for (;;) {
    auto text = TRY(edit_text(shown));
    auto wanted = read_edited_yaml(one.noun, one.writable, present->value, text);
    if (wanted && *wanted == before) return {};
    auto done = wanted ? put(one, *wanted, present->etag) : tl::unexpected{wanted.error()};
    if (done || !edits_again(done.error())) return done;
    // Told that somebody else has changed it, the user may still want it as he has written it.
    if (done.error().code == fault::precondition)
      if (auto newer = read_version(one)) present = std::move(newer);
    shown = std::move(text);
  }
}

outcome<json> read_pairs(std::span<const std::string> words) {
  json out = json::object();
  auto add = [&](const std::string& key, std::string value) {
    if (value == "-") value = read_value_of(key);
    out[key] = std::move(value);
  };
  if (words.size() == 2 && words[0].find('=') == std::string::npos) {
    add(words[0], words[1]);
    return out;
  }
  for (auto& word : words) {
    auto equals = word.find('=');
    if (equals == 0 || equals == word.npos) return fail(fault::invalid, "\"" + word + "\" is not KEY=VALUE");
    add(word.substr(0, equals), word.substr(equals + 1));
  }
  return out;
}

} // namespace troupe
