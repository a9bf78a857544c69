#include "actors/records/expander.hpp"

#include "actors/records/project_homes.hpp"

namespace troupe {
namespace {

std::optional<std::string_view> read(const snapshot& from, std::span<const write> as_if, const std::string& key) {
  for (auto& one : as_if)
    if (one.where == table::profiles && one.key == key) return one.value;
  return from.get(table::profiles, key);
}

// Of a profile, and of what an instance says itself.
template <class Reader>
void lay_over(expansion& into, Reader from) {
  for (auto entry : from.getConfig()) into.config.insert_or_assign(text(entry.getKey()), text(entry.getValue()));
  for (auto& [name, device] : to_map(from.getDevices())) into.devices.insert_or_assign(name, device);
}

expansion of_profiles(const snapshot& from, std::span<const write> as_if, std::string_view home,
                      const std::vector<std::string>& names) {
  expansion out;
  for (auto& name : names)
    if (auto bytes = read(from, as_if, in_project(home, name)))
      message<schema::ProfileSpec>::from_bytes(*bytes).read([&](auto profile) { lay_over(out, profile); });
  return out;
}

} // namespace

expansion expand_at(const snapshot& from, std::string_view home, const std::vector<std::string>& profiles,
                    const config_map& config, const device_map& devices) {
  auto out = of_profiles(from, {}, home, profiles);
  for (auto& [key, value] : config) out.config.insert_or_assign(key, value);
  for (auto& [name, device] : devices) out.devices.insert_or_assign(name, device);
  return out;
}

expansion expander::operator()(schema::InstanceSpec::Reader spec) {
  std::string key = text(spec.getProject()) + '\0';
  for (auto name : spec.getProfiles()) key.append(name.begin(), name.size() + 1);
  auto at = profiles_.find(key);
  if (at == profiles_.end()) {
    auto home = home_of(from_, view(spec.getProject()), feature::profiles);
    at = profiles_.emplace(key, of_profiles(from_, as_if_, home, to_vector(spec.getProfiles()))).first;
  }
  auto out = at->second;
  lay_over(out, spec);
  out.project = text(spec.getProject());
  return out;
}

} // namespace troupe
