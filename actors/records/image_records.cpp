#include "actors/records/image_records.hpp"

#include "actors/records/project_homes.hpp"
#include "messages/architecture_table.hpp"

namespace troupe {
namespace {

std::string image_profiles_key(std::string_view project, std::string_view fingerprint) {
  return "image-profiles/" + in_project(project, fingerprint);
}

// One name in each line: a name has no control characters.
std::vector<std::string> names_in_lines(std::string_view lines) {
  std::vector<std::string> out;
  for (size_t end = 0; (end = lines.find('\n')) != lines.npos; lines.remove_prefix(end + 1))
    out.emplace_back(lines.substr(0, end));
  return out;
}

template <class Use>
void each_own_list(const snapshot& records, std::string_view project, Use use) {
  auto prefix = image_profiles_key(project, "");
  records.scan(table::counters, prefix, [&](std::string_view key, std::string_view lines) {
    use(key.substr(prefix.size()), names_in_lines(lines));
    return true;
  });
}

} // namespace

bool has_own_image_profiles(const snapshot& records, std::string_view project) {
  auto facts = find_project(records, project);
  return facts.home_of(feature::images) != project && facts.home_of(feature::profiles) == project;
}

std::vector<std::string> profiles_of_image(const snapshot& records, std::string_view project,
                                           schema::ImageSpec::Reader image) {
  if (!has_own_image_profiles(records, project))
    return image.hasProfiles() ? to_vector(image.getProfiles()) : std::vector<std::string>{"default"};
  auto own = records.get(table::counters, image_profiles_key(project, view(image.getFingerprint())));
  auto names = names_in_lines(own.value_or("default\n"));
  // A profile can be deleted at the moment when a list gets its name.
  std::erase_if(names, [&](auto& name) { return !records.get(table::profiles, in_project(project, name)); });
  return names;
}

write put_image_profiles(std::string_view project, std::string_view fingerprint,
                         const std::vector<std::string>& names) {
  std::string lines;
  for (auto& name : names) (lines += name) += '\n';
  return {table::counters, image_profiles_key(project, fingerprint), std::move(lines)};
}

void follow_image_change(batch& into, const snapshot& records, std::string_view from, std::string_view to) {
  for (auto& project : keys_of(records, table::projects)) {
    auto key = image_profiles_key(project, from);
    auto lines = records.get(table::counters, key);
    if (!lines) continue;
    into.writes.push_back(erase(table::counters, key));
    if (!to.empty()) into.writes.push_back(put_image_profiles(project, to, names_in_lines(*lines)));
  }
}

void follow_profile_change(batch& into, const snapshot& records, std::string_view project, const std::string& from,
                           const std::string& to) {
  each_own_list(records, project, [&](std::string_view fingerprint, std::vector<std::string> names) {
    auto at = std::find(names.begin(), names.end(), from);
    if (at == names.end()) return;
    if (to.empty())
      names.erase(at);
    else
      *at = to;
    into.conditions.push_back(unchanged(records, table::counters, image_profiles_key(project, fingerprint)));
    into.writes.push_back(put_image_profiles(project, fingerprint, names));
  });
}

void follow_project_change(batch& into, const snapshot& records, std::string_view from, std::string_view to) {
  each_own_list(records, from, [&](std::string_view fingerprint, const std::vector<std::string>& names) {
    into.writes.push_back(erase(table::counters, image_profiles_key(from, fingerprint)));
    if (!to.empty()) into.writes.push_back(put_image_profiles(to, fingerprint, names));
  });
}

void show_image(const snapshot& records, std::string_view project, schema::ImageSpec::Builder image) {
  image.setArchitecture(std::string{canonical_architecture(view(image.asReader().getArchitecture()))});
  if (!has_own_image_profiles(records, project)) return;
  auto names = profiles_of_image(records, project, image.asReader());
  fill(image.initProfiles(static_cast<unsigned>(names.size())), names);
}

std::string etag_of_image(const snapshot& records, std::string_view project, const message<schema::ImageSpec>& image) {
  auto key = image_profiles_key(project, image.read([](auto i) { return text(i.getFingerprint()); }));
  return etag_of(std::string{image.bytes()}.append(records.get(table::counters, key).value_or("")));
}

} // namespace troupe
