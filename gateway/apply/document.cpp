#include "gateway/apply/document.hpp"

#include "actors/records/names.hpp"
#include "actors/resources/hooks.hpp"
#include "gateway/apply/compose_fields.hpp"
#include "gateway/apply/dependencies.hpp"
#include "gateway/apply/source_credentials.hpp"
#include "messages/json.hpp"
#include "messages/json_plan.hpp"
#include "messages/json_read.hpp"
#include "messages/json_text.hpp"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

constexpr size_t document_entries_max = 1000;

document_list list_of_kind(std::string_view type) {
  const auto& kind = *find_resource_kind(type);
  return {std::string{kind.table},      std::string{type},
          std::string{kind.url},        std::string{kind.parent},
          std::string{kind.name_field}, std::string{kind.feature},
          std::string{kind.fields},     type == "network" ? "type" : "",
          hooks_of(kind).post};
}

tl::unexpected<error> document_error(const std::string& where, const std::string& problem) {
  return fail(fault::invalid, where + ": " + problem);
}

/// Text for the values of a map, and for the fields that only documents have.
capnp::Type type_below(capnp::Type type, const nlohmann::json& value, const std::string& field) {
  if (type.isList() && value.is_array()) return type.asList().getElementType();
  if (type.isStruct())
    for (const auto& known : json_detail::plan_of(type.asStruct()))
      if (known.name == field) return known.field.getType();
  return capnp::schema::Type::TEXT;
}

// People write `limits.cpu: 2` and `ttl: "300"`, so the schema decides what is text.
void convert_to_type(nlohmann::json& value, capnp::Type type) {
  bool wants_literal = type.which() >= capnp::schema::Type::BOOL && type.which() <= capnp::schema::Type::FLOAT64;
  auto is_literal = [](const nlohmann::json& it) { return it.is_number() || it.is_boolean(); };
  if (value.is_structured()) {
    for (const auto& [field, below] : value.items()) convert_to_type(below, type_below(type, value, field));
  } else if (!wants_literal && is_literal(value)) {
    value = dump_json(value);
  } else if (wants_literal && value.is_string()) {
    if (auto parsed = try_parse_json(value.get<std::string>()); is_literal(parsed)) value = parsed;
  }
}

// REST ignores unknown fields, but a misspelt one must not drop a rule's restriction.
outcome<void> check_known_fields(const nlohmann::json& value, capnp::Type type, const std::string& where) {
  if (type.isList() && value.is_array())
    for (const auto& each : value) TRY(check_known_fields(each, type.asList().getElementType(), where));
  if (!type.isStruct() || !value.is_object()) return {};
  const auto& known = json_detail::plan_of(type.asStruct());
  for (const auto& [name, below] : value.items()) {
    auto at = std::ranges::find(known, name, &json_detail::field_plan::name);
    if (at == known.end()) return document_error(where, "there is no field \"" + name + '"');
    TRY(check_known_fields(below, at->field.getType(), where));
  }
  return {};
}

outcome<std::string> take_text(nlohmann::json& entry, const std::string& field, const std::string& where) {
  auto at = entry.find(field);
  if (at == entry.end()) return std::string{};
  if (!at->is_string() && !at->is_null()) return document_error(where, '"' + field + "\" must be text");
  auto out = at->is_null() ? std::string{} : at->get<std::string>();
  entry.erase(at);
  return out;
}

outcome<std::string> take_name(nlohmann::json& entry, const std::string& field, const std::string& where) {
  auto name = TRY(take_text(entry, field, where));
  if (name.empty()) return document_error(where, '"' + field + "\" is missing");
  if (name.find_first_of("/?") != std::string::npos || has_control_characters(name) || name == "." || name == "..")
    return document_error(where, '"' + name + "\" is not a valid " + field);
  if (field == "listen_address" && has_word("0.0.0.0 ::", name))
    return document_error(where, "the listen address cannot be left to the server");
  return name;
}

outcome<void> read_instance_fields(nlohmann::json& entry, document_entry& into, const std::string& where) {
  auto state = lower(TRY(take_text(entry, "state", where)));
  if (!state.empty() && !has_word("running started stopped", state))
    return document_error(where, "\"state\" must be running, started or stopped");
  if (!state.empty()) into.values[{"state"}] = state;
  auto dependencies = take_dependencies(entry);
  if (!dependencies) return document_error(where, dependencies.error().message);
  into.depends_on = std::move(*dependencies);
  into.server_with_credentials = take_credentials(entry);
  auto image = TRY(take_text(entry, "image", where));
  if (image.empty()) return {};
  if (entry.contains("source")) return document_error(where, R"("image" excludes "source")");
  bool is_fingerprint = image.size() >= 12 && image.find_first_not_of("0123456789abcdef") == std::string::npos;
  entry["source"] = {{"type", "image"}, {is_fingerprint ? "fingerprint" : "alias", image}};
  return {};
}

// Other keys could then be hidden from the history, which administrators rely on.
outcome<secret_names> take_secrets(nlohmann::json& entry, const std::string& where) {
  secret_names out;
  if (!entry.contains("config") || !entry["config"].is_object()) return out;
  for (const auto& [key, value] : entry["config"].items()) {
    if (!value.is_object()) continue;
    if (value.size() != 1 || !value["secret"].is_string())
      return document_error(where, key + R"( must be text, or {"secret": TEXT})");
    value = nlohmann::json(value["secret"]);
    if (matches_key("user.* environment.* cloud-init.* oci.entrypoint oci.command health.command health.exec", key))
      out.insert(key);
    else if (!is_secret_value({"config", key}, value))
      return document_error(
          where, key + " cannot be a secret; user.*, environment.*, cloud-init.*, commands and passwords can");
  }
  return out;
}

/// With all fields of the entries of its lists, as a GET returns them.
outcome<nlohmann::json> canonical_form(const document_list& list, const nlohmann::json& body) {
  capnp::MallocMessageBuilder builder;
  auto post = builder.initRoot<capnp::DynamicStruct>(list.post);
  TRY(read_json(body, post));
  std::string shown;
  write_json(shown, post.asReader());
  return parse_json(shown);
}

outcome<document_entry> parse_entry(const document_list& list, nlohmann::json entry, const std::string& project,
                                    std::string where) {
  if (!entry.is_object()) return document_error(where, "it must be an object with a name");
  auto secrets = TRY(take_secrets(entry, where));
  convert_to_type(entry, list.post);
  auto name = TRY(take_name(entry, list.name_field, where));
  if (const auto* kind = find_resource_kind(list.type)) name = kind->canonical_name(name);
  where += " (" + name + ')';
  auto own_project = list.feature.empty() ? "" : TRY(take_text(entry, "project", where));
  auto parent = list.parent.empty() ? "" : TRY(take_name(entry, list.parent, where));
  document_entry out{{list.ref(own_project.empty() ? project : own_project, parent, name), list.fields}, &list};
  if (out.of.has_data()) out.target = TRY(take_text(entry, "target", where));
  if (list.type == "instance") TRY(read_instance_fields(entry, out, where));
  for (const auto& [field, _] : entry.items())
    if (!has_word(list.fields + ' ' + list.fixed, field))
      return document_error(where, "there is no field \"" + field + '"');
  TRY(check_known_fields(entry, list.post, where));
  auto canonical = canonical_form(list, entry);
  if (!canonical) return document_error(where, canonical.error().message);
  auto whole = fields_of(*canonical, list.fields);
  for (const auto& [path, value] : fields_of(entry, list.fields, true))
    if (path.size() > 1 || !canonical->at(path[0]).is_object()) out.values[path] = value_at(whole, path);
  for (auto devices = entry.value("devices", nlohmann::json{}); const auto& [device, options] : devices.items())
    if (options.is_null()) { // removes it
      out.values[{"devices", device, "type"}] = nullptr;
      entry["devices"].erase(device);
    }
  out.secrets = std::move(secrets);
  out.source = entry.value("source", nlohmann::json{});
  out.body = std::move(entry);
  out.body[list.name_field] = name;
  return out;
}

// An ACL can name other ACLs, and an OVN network its uplink.
bool refers_to(const document_entry& one, const document_entry& other) {
  if (one.list != other.list || &one == &other) return false;
  if (one.of.type == "network") return value_at(one.values, {"config", "network"}) == other.of.name();
  if (one.of.type != "network_acl" || one.of.project != other.of.project) return false;
  for (const char* direction : {"ingress", "egress"})
    for (const auto& rule : value_at(one.values, {direction}))
      for (const char* side : {"source", "destination"})
        if (std::ranges::count(words_of(rule.value(side, "")), other.of.name()) > 0) return true;
  return false;
}

void append_in_order(std::vector<document_entry>& into, const std::vector<document_entry>& entries) {
  std::vector<bool> is_placed(entries.size()), is_appended(entries.size());
  std::function<void(size_t)> place = [&](size_t i) {
    if (is_placed[i]) return;
    is_placed[i] = true;
    bool names_later = false;
    for (size_t other = 0; other < entries.size(); ++other) {
      if (is_appended[other] || !refers_to(entries[i], entries[other])) continue;
      place(other);
      names_later |= !is_appended[other];
    }
    into.emplace_back(entries[i]).names_later_entry = names_later;
    is_appended[i] = true;
  };
  for (size_t i = 0; i < entries.size(); ++i) place(i);
}

void put_imposed_acls_first(std::vector<document_entry>& entries) {
  if (std::ranges::none_of(entries, [](const auto& one) {
        return one.values.contains({"config", "restricted.networks.acls"});
      }))
    return;
  std::stable_partition(entries.begin(), entries.end(), [](const auto& one) {
    return one.of.project == "default" && has_word("network_address_set network_acl", one.of.type);
  });
}

outcome<void> check_document_shape(const nlohmann::json& document) {
  if (!document.is_object()) return fail(fault::invalid, "The document must be an object with lists of resources");
  size_t total = 0;
  std::vector<std::string> names;
  for (const auto& list : document_lists()) names.push_back(list.name);
  for (const auto& [name, value] : document.items()) {
    if (name == "name" || name == "origin") continue;
    if (std::ranges::count(names, name) == 0)
      return fail(fault::invalid, "The document cannot have \"" + name + "\"; its lists are " + joined(names, ", "));
    if (!value.is_array() && !value.is_null()) return document_error(name, "it must be a list");
    total += value.size();
  }
  if (total <= document_entries_max) return {};
  return fail(fault::too_large, "A document can have at most " + std::to_string(document_entries_max) + " resources");
}

} // namespace

resource_ref document_list::ref(const std::string& project, const std::string& parent_name,
                                const std::string& own_name) const {
  auto path = url.substr(0, url.rfind('{'));
  if (auto open = path.find('{'); open != std::string::npos) path.replace(open, path.find('}') + 1 - open, parent_name);
  return {type, feature.empty() ? "" : project, path + own_name};
}

const std::vector<document_list>& document_lists() {
  static const auto all = [] {
    std::vector<document_list> out;
    for (auto type : split("project placement_group network_zone network_zone_record network_address_set network_acl "
                           "network network_forward network_load_balancer",
                           ' '))
      out.push_back(list_of_kind(type));
    out.push_back({"storage_volumes", "storage_volume", "/1.0/storage-pools/{pool}/volumes/custom/{name}", "pool",
                   "name", "features.storage.volumes", "config description", "content_type",
                   capnp::Schema::from<schema::VolumesPost>()});
    out.push_back(list_of_kind("profile"));
    out.push_back({"instances", "instance", "/1.0/instances/{name}", "", "name", "always",
                   "config description devices profiles", "architecture source type",
                   capnp::Schema::from<schema::CreateInstance>()});
    return out;
  }();
  return all;
}

outcome<apply_document> parse_document(std::string_view text, const std::string& project) {
  auto document = text.empty() ? nlohmann::json{} : TRY(parse_json_text(text));
  TRY(check_document_shape(document));
  apply_document out{TRY(take_text(document, "name", "The document"))};
  if (!out.name.empty()) TRY(check_plain_name("Document", out.name));
  const auto origin = TRY(take_text(document, "origin", "The document"));
  if (!origin.empty() && origin != "compose") return document_error("The document", "\"origin\" can only be compose");
  std::set<std::string> keys;
  for (const auto& list : document_lists()) {
    std::vector<document_entry> entries;
    for (const auto& entry : document[list.name]) {
      entries.push_back(TRY(parse_entry(list, entry, project, list.name + '[' + std::to_string(entries.size()) + ']')));
      if (!keys.insert(entries.back().of.key()).second)
        return fail(fault::invalid, entries.back().of.title() + " is listed twice");
      if (!origin.empty() && has_word("instance storage_volume network", list.type))
        entries.back().values[origin_field] = origin;
    }
    append_in_order(out.entries, entries);
  }
  put_imposed_acls_first(out.entries);
  return out;
}

} // namespace troupe
