#include "gateway/views/instance_writer.hpp"

#include "actors/config/volatile_keys.hpp"
#include "actors/instances/instance_status.hpp"
#include "gateway/views/instance_view.hpp"
#include "gateway/views/json_lists.hpp"
#include "messages/time.hpp"

#include <cstring>

namespace troupe {
namespace {

// Quotes in strings are escaped: only the field itself looks like this.
void add_to_config(std::string& out, size_t from, const config_map& fields) {
  constexpr std::string_view config = "\"config\":{";
  auto at = static_cast<const char*>(memmem(&out[from], out.size() - from, config.data(), config.size())) - out.data() +
            config.size();
  for (const auto& [key, field] : fields) out.insert(std::exchange(at, at + field.size()), field);
  if (!fields.empty() && out[at] == '}') out.erase(at - 1, 1);
}

// It is the last field of the record that is shown.
void name_location(std::string& out, const std::string& name) {
  constexpr std::string_view field = "\"location\":";
  out.resize(out.rfind(field) + field.size());
  write_json_string(out, name);
}

/// With a comma after it.
void append_config_field(std::string& out, std::string_view key, std::string_view value) {
  write_json_string(out, key);
  write_json_string(out += ':', value);
  out += ',';
}

// The keys that `told_keys` reads.
bool decides_idmap(std::string_view key) { return key.starts_with("security.") || key.ends_with(".idmap"); }

} // namespace

void write_devices(std::string& out, const device_map& devices) {
  write_json_name(out, "expanded_devices");
  out += '{';
  for (auto& [name, device] : devices) write_map(out, name, device);
  out += '}';
}

void write_status(std::string& out, schema::InstanceStatus::Reader status) {
  auto shown = shown_status(status);
  write_json_name(out, "status");
  write_json_string(out, shown.word);
  write_json_name(out, "status_code");
  out += std::to_string(shown.code);
  write_json_name(out, "conditions");
  if (summary_of(status))
    write_json(out, *shown_conditions(status).view());
  else
    write_json(out, status.getConditions()); // saves a copy for most instances of a list
  write_json_name(out, "last_used_at");
  write_json_string(out, to_rfc3339(status.getLastUsedAt()));
  if (status.getStartError().size() == 0) return;
  write_json_name(out, "start_error");
  write_json_string(out, view(status.getStartError()));
}

const instance_writer::inherited& instance_writer::profiles_of(schema::InstanceSpec::Reader spec) {
  std::string key = text(spec.getProject());
  for (auto name : spec.getProfiles()) (key += '\0') += view(name);
  auto [found, is_new] = profiles_.try_emplace(std::move(key));
  if (!is_new) return found->second;
  auto bare = spec_record::make([&](schema::InstanceSpec::Builder out) {
                out.setProject(spec.getProject());
                out.setProfiles(spec.getProfiles());
              }).read(expand_);
  found->second.config = std::move(bare.config);
  write_devices(found->second.devices, bare.devices);
  return found->second;
}

// Most instances have the same, and their ID maps are slow to escape.
void instance_writer::keep_derived(config_map keys) {
  if (keys == derived_) return;
  derived_ = std::move(keys);
  derived_fields_.clear();
  for (const auto& [key, value] : derived_) append_config_field(derived_fields_[key], key, value);
}

// A derived key counts only where the config lacks it.
void instance_writer::write_expanded_config(std::string& out) {
  constexpr auto key = &std::pair<std::string_view, std::string_view>::first;
  if (!std::ranges::is_sorted(entries_, {}, key)) std::ranges::stable_sort(entries_, {}, key);
  out += R"(,"expanded_config":{)";
  auto derived = derived_fields_.begin();
  for (auto at = entries_.begin(); at != entries_.end(); ++at) {
    for (; derived != derived_fields_.end() && derived->first <= at->first; ++derived)
      if (derived->first != at->first) out += derived->second;
    if (at + 1 == entries_.end() || at[1].first != at->first) append_config_field(out, at->first, at->second);
  }
  for (; derived != derived_fields_.end(); ++derived) out += derived->second;
  if (out.back() == ',') out.pop_back();
  out += '}';
}

void instance_writer::write_fields(std::string& out, schema::InstanceSpec::Reader spec, const status_record& status) {
  const auto begin = out.size();
  write_json_fields(out, spec);
  name_location(out, expand_.members().name_at(view(spec.getLocation())));
  const auto& profiles = profiles_of(spec);
  entries_.assign(profiles.config.begin(), profiles.config.end());
  for (auto entry : spec.getConfig()) entries_.emplace_back(view(entry.getKey()), view(entry.getValue()));
  config_map deciding;
  for (auto [key, value] : entries_)
    if (decides_idmap(key)) deciding.insert_or_assign(std::string{key}, value);
  status.read([&](schema::InstanceStatus::Reader s) {
    keep_derived(told_keys(spec, deciding, s));
    write_status(out, s);
  });
  add_to_config(out, begin, derived_fields_);
  write_expanded_config(out);
  if (spec.getDevices().size() > 0) return write_devices(out, expand_(spec).devices);
  (out += ',') += profiles.devices;
}

} // namespace troupe
