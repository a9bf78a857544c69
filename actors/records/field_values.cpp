#include "actors/records/field_values.hpp"

#include "messages/config_map.hpp"
#include "messages/json_text.hpp"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

bool is_empty_value(const nlohmann::json& value) {
  return value.is_null() || value == false || (value.is_string() && value.get_ref<const std::string&>().empty()) ||
         (value.is_array() && value.empty());
}

void add_field_values(field_values& into, field_path path, const nlohmann::json& value, bool keep_empty) {
  if (value.is_object()) {
    path.emplace_back();
    for (const auto& [key, below] : value.items()) {
      path.back() = key;
      add_field_values(into, path, below, keep_empty);
    }
  } else if (!is_empty_value(value)) {
    into.emplace(std::move(path), value);
  } else if (keep_empty) {
    into.emplace(std::move(path), nullptr);
  }
}

void unset_field(nlohmann::json& object, const field_path& path, size_t depth) {
  auto at = object.is_object() ? object.find(path[depth]) : object.end();
  if (at == object.end()) return;
  bool is_last = depth + 1 == path.size();
  if (!is_last) unset_field(*at, path, depth + 1);
  if (depth > 0 && (is_last || at->empty()))
    object.erase(at);
  else if (is_last)
    at->clear(); // a request that omits a top-level field may mean "keep it"
}

std::string value_text(const nlohmann::json& value) { return dump_json(value, {.on_bad_utf8 = bad_utf8::replace}); }

} // namespace

field_values fields_of(const nlohmann::json& resource, std::string_view names, bool keep_empty) {
  field_values out;
  for (auto name : split_nonempty(names, ' '))
    if (auto at = resource.find(name); at != resource.end())
      add_field_values(out, {std::string{name}}, *at, keep_empty);
  return out;
}

const nlohmann::json& value_at(const field_values& fields, const field_path& path) {
  static const nlohmann::json unset;
  auto at = fields.find(path);
  return at == fields.end() ? unset : at->second;
}

void set_field(nlohmann::json& resource, const field_path& path, const nlohmann::json& value) {
  if (value.is_null()) return unset_field(resource, path, 0);
  auto* place = &resource;
  for (const auto& part : path) place = &(*place)[part];
  *place = value;
}

std::string field_name(const field_path& path) {
  return path.size() == 2 && path[0] == "config" ? path[1] : joined(path, ".");
}

field_changes changes_between(const field_values& before, const field_values& after) {
  auto all = before;
  all.insert(after.begin(), after.end());
  field_changes out;
  for (const auto& [path, _] : all) {
    const auto &was = value_at(before, path), &is = value_at(after, path);
    if (was != is && !(path[0] == "config" && path.back().starts_with("volatile."))) out.push_back({path, was, is});
  }
  return out;
}

field_changes reversed(field_changes changes) {
  for (auto& one : changes) std::swap(one.before, one.after);
  return changes;
}

void fill(capnp::List<schema::FieldChange>::Builder into, const field_changes& from) {
  for (unsigned i = 0; i < into.size(); ++i) {
    fill(into[i].initPath(static_cast<unsigned>(from[i].path.size())), from[i].path);
    into[i].setOld(value_text(from[i].before));
    into[i].setNew(value_text(from[i].after));
    into[i].setRedacted(from[i].is_redacted);
    into[i].setMemberOnly(from[i].is_member_only);
    into[i].setDrift(from[i].is_drift);
  }
}

field_changes to_changes(capnp::List<schema::FieldChange>::Reader from) {
  field_changes out;
  for (auto one : from)
    out.push_back({to_vector(one.getPath()), parse_json(view(one.getOld())), parse_json(view(one.getNew())),
                   one.getRedacted(), one.getMemberOnly(), one.getDrift()});
  return out;
}

std::string applied_key(std::string_view project, std::string_view path) {
  return std::string{applied_prefix}.append(project).append(path);
}

} // namespace troupe
