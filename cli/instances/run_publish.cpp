#include "cli/base/fields.hpp"
#include "cli/base/interrupt.hpp"
#include "cli/instances/runs.hpp"
#include "cli/instances/while_stopped.hpp"
#include "cli/resources/resource.hpp"
#include "cli/resources/runs.hpp"
#include "messages/time.hpp"
#include "messages/try.hpp"

#include <iostream>

namespace troupe {

using nlohmann::json;

namespace {

std::string alias_url(const remote& on, const std::string& alias) {
  return on.url("/1.0/images/aliases/" + percent_encoded(alias));
}

outcome<json> publish_request(const invocation& call, const std::string& source, std::span<const std::string> pairs) {
  json body{{"source", {{"type", source.find('/') == source.npos ? "instance" : "snapshot"}, {"name", source}}},
            {"public", call.flag("--public")},
            {"compression_algorithm", call.text("--compression")}};
  if (!pairs.empty()) body["properties"] = TRY(read_pairs(pairs));
  if (auto& expiry = call.text("--expire"); !expiry.empty()) {
    if (!from_rfc3339(expiry)) return call.misuse("--expire must be a time like 2030-01-31T00:00:00Z");
    body["expires_at"] = expiry;
  }
  return body;
}

outcome<std::string> create_image_of(const invocation& call, const remote_name& source, const json& body) {
  interrupt stop;
  auto& on = source.on;
  auto publish = [&] { return do_task(on, stop, "Publishing " + source.name, "POST", on.url("/1.0/images"), body); };
  auto done = TRY(body["source"]["type"] == "snapshot" ? publish() : while_stopped(call, source, stop, publish));
  return done.value("/metadata/fingerprint"_json_pointer, "");
}

/// The image on the source server is only needed for the transfer.
outcome<void> move_image(invocation call, const remote& from, const std::string& fingerprint, const std::string& to) {
  call.values["IMAGE"] = from.name + ':' + fingerprint;
  call.values["TARGET"] = to;
  call.values.erase("--alias");
  auto copied = run_image_copy(call);
  auto deleted = from.at.change("DELETE", from.url("/1.0/images/" + fingerprint), nullptr);
  return copied ? deleted.map([](auto&&) {}) : copied;
}

} // namespace

outcome<void> run_publish(const invocation& call) {
  auto source = TRY(find_remote(call, call.text("SOURCE")));
  std::span<const std::string> pairs{call.words};
  auto typed_target = !pairs.empty() && pairs.front().find('=') == std::string::npos ? pairs.front() : "";
  if (!typed_target.empty()) pairs = pairs.subspan(1);
  auto target = TRY(find_remote(call, typed_target));
  if (!target.name.empty()) return call.misuse("The target must be a remote, like office:; use --alias for a name");
  auto& to = target.on;
  std::map<std::string, bool> taken;
  for (auto& alias : call.all("--alias")) {
    taken[alias] = to.at.get(alias_url(to, alias)).has_value();
    if (taken[alias] && !call.flag("--reuse"))
      return fail(fault::already_exists, "The alias \"" + alias + "\" already exists; --reuse replaces it");
  }
  auto fingerprint = TRY(create_image_of(call, source, TRY(publish_request(call, source.name, pairs))));
  if (to.at.http().where().text() != source.on.at.http().where().text() || to.project != source.on.project)
    TRY(move_image(call, source.on, fingerprint, to.name + ':'));
  for (auto& [alias, exists] : taken) {
    json body{{"name", alias}, {"target", fingerprint}};
    TRY(exists ? to.at.change("PATCH", alias_url(to, alias), {{"target", fingerprint}})
               : to.at.change("POST", to.url("/1.0/images/aliases"), body));
  }
  std::cout << "Instance published with fingerprint: " << fingerprint << '\n';
  return {};
}

} // namespace troupe
