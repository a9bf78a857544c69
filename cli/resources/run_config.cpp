#include "cli/list/output.hpp"
#include "cli/remote/configuration.hpp"
#include "cli/resources/kinds.hpp"
#include "cli/resources/runs.hpp"
#include "cli/resources/verbs.hpp"
#include "messages/try.hpp"

#include <iostream>
#include <nlohmann/json.hpp>

namespace troupe {

using nlohmann::json;

namespace {

constexpr yaml_field server_fields[] = {{"config", yaml_shape::map}};
constexpr yaml_field instance_snapshot_fields[] = {{"expires_at", yaml_shape::text}};

/// "c1", "c1/snap0", "office:c1", "office:" and nothing: an instance, its snapshot or the server.
outcome<resource> find_configured(const invocation& call, const std::string& typed) {
  auto found = TRY(find_remote(call, typed));
  if (found.name.empty()) return resource{found.on.targeted(call), "/1.0", "server", "configuration", server_fields};
  if (call.flag("--target")) return call.misuse("--target applies to the server's keys, not to an instance's");
  auto slash = found.name.find('/');
  if (slash == std::string::npos) return find_typed(instance_kind, call, typed);
  return resource{std::move(found.on),
                  "/1.0/instances/" + percent_encoded(found.name.substr(0, slash)) + "/snapshots/" +
                      percent_encoded(found.name.substr(slash + 1)),
                  "snapshot", found.name, instance_snapshot_fields};
}

outcome<resource> find_configured_resource(const invocation& call) {
  return find_configured(call, call.text("INSTANCE"));
}

/// Names of instances have no dot, and keys have one: so the first word tells which of the two it is. That of a remote
/// may have dots, and ends with a colon.
bool is_name(const std::string& word) {
  if (split_name(word.substr(0, word.find('='))).has_remote) return true;
  auto end = word.find_first_of("./=");
  return end == word.npos || word[end] == '/';
}

/// The command line with its first word as NAME, if it is one.
invocation with_name_apart(const invocation& call) {
  auto out = call;
  if (out.words.empty() || !is_name(out.words[0])) return out;
  out.values["INSTANCE"] = out.words[0];
  out.words.erase(out.words.begin());
  return out;
}

outcome<void> with_key(const invocation& call, resource_verb run) {
  auto typed = call.words.size() > 1 ? with_name_apart(call) : call;
  if (typed.words.size() != 1 || (!typed.flag("--property") && is_name(typed.words[0])))
    return fail(fault::invalid, "Expected INSTANCE KEY, or only KEY for the server");
  typed.values["KEY"] = typed.words[0];
  auto one = find_configured_resource(typed);
  return one ? run(*one, typed) : tl::unexpected{one.error()};
}

} // namespace

outcome<void> run_config_show(const invocation& call) {
  auto one = TRY(find_configured_resource(call));
  auto all = TRY(read_resource(one));
  if (one.noun == "snapshot") {
    std::cout << to_yaml(all);
    return {};
  }
  auto shown = json::object();
  for (auto& field : one.writable) {
    auto expanded = std::string{"expanded_"} + field.name;
    shown[field.name] = all[call.flag("--expanded") && all.contains(expanded) ? expanded : field.name];
  }
  std::cout << to_yaml(shown);
  return {};
}

outcome<void> run_config_edit(const invocation& call) {
  auto one = find_configured_resource(call);
  return one ? edit_resource(*one) : tl::unexpected{one.error()};
}

outcome<void> run_config_get(const invocation& call) { return with_key(call, get_key); }
outcome<void> run_config_unset(const invocation& call) { return with_key(call, unset_key); }

outcome<void> run_config_set(const invocation& call) {
  auto typed = with_name_apart(call);
  auto one = find_configured_resource(typed);
  return one ? set_keys(*one, typed) : tl::unexpected{one.error()};
}

} // namespace troupe
