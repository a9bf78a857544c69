#include "gateway/views/instance_filter.hpp"

#include "actors/config/volatile_keys.hpp"
#include "gateway/views/instance_view.hpp"

#include <nlohmann/json.hpp>

namespace troupe {
namespace {

// With the keys that the daemon computes, if `key` can be one of those.
nlohmann::json shown_config_key(expander& expand, schema::InstanceSpec::Reader spec, config_map config,
                                const std::string& key) {
  if (key.starts_with("volatile."))
    expand.members().status_of(spec).read(
        [&](auto status) { config.merge(told_keys(spec, expand(spec).config, status)); });
  auto at = config.find(key);
  return at == config.end() ? nlohmann::json{} : nlohmann::json(at->second);
}

/// nullopt: the field is not among the usual ones.
std::optional<nlohmann::json> usual_field(expander& expand, schema::InstanceSpec::Reader spec, std::string_view path) {
  if (path == "name") return text(spec.getName());
  if (path == "project") return text(spec.getProject());
  if (path == "type") return std::string{word_of(spec.getType())};
  if (path == "location") return expand.members().name_at(view(spec.getLocation()));
  if (path == "status") return std::string{expand.members().status_of(spec).read(shown_status).word};
  std::string key{path.substr(path.find('.') + 1)};
  if (path.starts_with("config.")) return shown_config_key(expand, spec, to_map(spec.getConfig()), key);
  if (path.starts_with("expanded_config.")) return shown_config_key(expand, spec, expand(spec).config, key);
  return std::nullopt;
}

} // namespace

bool passes(const list_filter& filter, expander& expand, schema::InstanceSpec::Reader spec) {
  return filter.matches([&](std::string_view path) { return usual_field(expand, spec, path); },
                        [&] {
                          std::string whole;
                          write_instance(whole, expand, spec, expand.members().status_of(spec));
                          return whole;
                        });
}

} // namespace troupe
