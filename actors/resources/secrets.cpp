#include "actors/resources/secrets.hpp"

#include "actors/config/server_keys.hpp"
#include "actors/resources/hooks.hpp"
#include "net/network_driver.hpp"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

bool is_marked_secret(std::string_view key) {
  static const auto marked = [] {
    std::vector<config_key> out;
    auto add = [&](std::span<const config_key> keys) {
      std::ranges::copy_if(keys, std::back_inserter(out), &config_key::secret);
    };
    add(server_keys());
    for (const auto& kind : resource_kinds()) add(hooks_of(kind).keys);
    for (const auto* driver : network_drivers()) add(driver->keys().known);
    return out;
  }();
  return find_key(marked, key) != nullptr;
}

/// By the last word of the name, or by any word of a name that users choose.
bool has_secret_name(const std::string& name) {
  auto key = lower(name);
  std::ranges::replace(key, '-', '_');
  if (key.starts_with("environment.") || key.starts_with("user."))
    for (auto part : split(key, '.'))
      for (auto word : split_nonempty(part, '_'))
        if (has_word("pass password passwd passphrase secret token credentials apikey", word)) return true;
  return std::ranges::any_of(split("password passwd passphrase secret token credentials _key .key _pwd apikey", ' '),
                             [&](std::string_view end) { return key.ends_with(end); });
}

bool has_url_password(std::string_view text) {
  constexpr std::string_view mark = "://";
  for (auto at = text.find(mark); at != std::string_view::npos; at = text.find(mark)) {
    text.remove_prefix(at + mark.size());
    auto authority = text.substr(0, text.find_first_of("/ \t\r\n"));
    if (auto end = authority.rfind('@'); end != std::string_view::npos && authority.find(':') < end) return true;
  }
  return false;
}

} // namespace

std::string declared_secret_key(std::string_view project, std::string_view name) {
  return "secret/" + in_project(project, name);
}

secret_names declared_secrets(const snapshot& records, std::string_view project) {
  secret_names out;
  auto prefix = declared_secret_key(project);
  for (const auto& key : keys_of(records, table::counters, prefix)) out.insert(key.substr(prefix.size()));
  return out;
}

void copy_declared_secrets(batch& into, const snapshot& records, std::string_view from, std::string_view to) {
  if (from == to) return;
  for (const auto& name : declared_secrets(records, from))
    into.writes.push_back({table::counters, declared_secret_key(to, name), ""});
}

bool is_secret_value(const field_path& path, const nlohmann::json& value, const secret_names& more) {
  if (path.size() < 2 || !value.is_string()) return false;
  return (path[0] == "config" && (is_marked_secret(path[1]) || more.contains(path[1]))) ||
         has_secret_name(path.back()) || has_url_password(value.get_ref<const std::string&>());
}

void redact_change(field_change& change) {
  change.is_redacted = true;
  for (auto* value : {&change.before, &change.after})
    if (!value->is_null()) *value = redacted_value;
}

field_changes with_secrets_redacted(field_changes changes, const secret_names& more) {
  for (auto& one : changes)
    if (has_secret_name(one.path.back()) || is_secret_value(one.path, one.before, more) ||
        is_secret_value(one.path, one.after, more))
      redact_change(one);
  return changes;
}

void read_as_seen_by(const principal& who, const resource_address& of, capnp::DynamicStruct::Reader record,
                     const std::function<void(capnp::DynamicStruct::Reader)>& use) {
  if (visibility_of(who, of.project, of.path) == visibility::whole) return use(record);
  capnp::MallocMessageBuilder copy;
  copy.setRoot(record);
  auto shown = copy.getRoot<capnp::DynamicStruct>(record.getSchema());
  if (const auto* field = hooks_of(*find_resource_kind(of.type)).secret_field) shown.clear(field);
  if (record.getSchema().findFieldByName("config") != nullptr) {
    auto config = to_map(record.get("config").as<capnp::List<schema::KeyValue>>());
    std::erase_if(config, [](const auto& entry) { return is_marked_secret(entry.first); });
    fill(shown.init("config", count(config)).as<capnp::List<schema::KeyValue>>(), config);
  }
  use(shown.asReader());
}

} // namespace troupe
