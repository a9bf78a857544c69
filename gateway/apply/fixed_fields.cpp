#include "gateway/apply/fixed_fields.hpp"

#include "actors/records/architecture.hpp"
#include "actors/records/members.hpp"
#include "gateway/apply/source_credentials.hpp"
#include "messages/architecture_table.hpp"
#include "messages/json_text.hpp"
#include "messages/try.hpp"

namespace troupe {
namespace {

std::string text_field(const nlohmann::json& of, const char* name) {
  return of.contains(name) && of[name].is_string() ? of[name].get<std::string>() : "";
}

bool is_on_target(const snapshot& records, const std::string& target, const std::string& location) {
  if (target.empty() || target == location) return true;
  auto member = member_named(records, location);
  return member && target.starts_with('@') &&
         std::ranges::count(member->record.read([](auto m) { return to_vector(m.getGroups()); }), target.substr(1)) > 0;
}

outcome<bool> is_from_source(const api_session& session, const document_entry& entry, const std::string& base_image) {
  const auto& source = entry.source;
  auto alias = text_field(source, "alias"), fingerprint = text_field(source, "fingerprint");
  if (text_field(source, "type") != "image") return text_field(source, "type") != "none" || base_image.empty();
  if (base_image.empty()) return false;
  if (!fingerprint.empty() || base_image.starts_with(alias)) return base_image.starts_with(fingerprint);
  auto last = find_applied_record(session.with.db.read(), entry.of);
  bool is_recorded = last && last->base_image == base_image;
  if (is_recorded && text_field(last->source, "alias") == alias &&
      without_credentials(text_field(last->source, "server")) == text_field(source, "server"))
    return true;
  bool is_local = text_field(source, "server").empty();
  auto found = TRY(
      session.find({"", entry.of.project, is_local ? "/1.0/images/aliases/" + alias : "/1.0/images/" + base_image}));
  if (!found) return !is_recorded; // nothing is left to compare with
  return is_local ? found->metadata["target"] == base_image
                  : text_field(found->metadata["update_source"], "alias") == alias;
}

/// As a user types it. The short and the long form of an image's name give the same text.
std::string registry_image_name(std::string server, std::string reference) {
  if (auto scheme = server.find("://"); scheme != std::string::npos) server.erase(0, scheme + 3);
  if (server.ends_with('/')) server.pop_back();
  if (reference.find(':') == std::string::npos) reference += ":latest";
  if (server != "docker.io") return "docker:" + server + '/' + reference;
  return "docker:" + reference.substr(reference.starts_with("library/") ? reference.find('/') + 1 : 0);
}

std::string declared_image_name(const document_entry& entry) {
  return registry_image_name(text_field(entry.source, "server"), text_field(entry.source, "alias"));
}

std::string project_option(const resource_ref& of) { return of.project == "default" ? "" : " --project " + of.project; }

} // namespace

outcome<void> check_has_declared_image(const resource_ref& application, const std::vector<fixed_difference>& found) {
  for (const auto& one : found) {
    if (one.field != "image" || one.of.key() != application.key()) continue;
    const auto name = application.name(), project = project_option(application);
    return fail(fault::wrong_state, "Its new settings would run on the image " + one.actual + " instead of " +
                                        one.declared + ". To change both together, run `troupe stop " + name + project +
                                        "` and `troupe update " + name + ' ' + one.declared + project +
                                        "`, and apply again");
  }
  return {};
}

bool is_from_registry(const document_entry& entry) { return text_field(entry.source, "protocol") == "oci"; }

std::string update_advice(const document_entry& entry) {
  return entry.of.title() + " keeps its image. To change it: troupe update " + entry.of.name() + ' ' +
         declared_image_name(entry) + project_option(entry.of);
}

outcome<void> check_fixed_fields(const document_entry& entry, const nlohmann::json& live) {
  for (const char* field : {"type", "content_type", "architecture"}) {
    auto given = text_field(entry.body, field);
    if (!given.empty() && given != text_field(live, field) && canonical_architecture(given) != text_field(live, field))
      return fail(fault::invalid,
                  std::string{"Its "} + field + " is " + dump_json(live[field]) + ", which cannot be changed");
  }
  return {};
}

outcome<std::vector<fixed_difference>> fixed_differences(const api_session& session, const document_entry& entry,
                                                         const nlohmann::json& live) {
  std::vector<fixed_difference> out;
  auto location = text_field(live, "location");
  if (!location.empty() && !is_on_target(session.with.db.read(), entry.target, location))
    out.push_back({entry.of, "target", entry.target, location});
  if (entry.source.is_null()) return out;
  if (auto reference = text_field(live["config"], "image.oci.reference");
      is_from_registry(entry) && !reference.empty()) {
    auto actual = registry_image_name(text_field(live["config"], "image.oci.server"), reference);
    if (actual != declared_image_name(entry)) out.push_back({entry.of, "image", declared_image_name(entry), actual});
    return out;
  }
  auto base_image = text_field(live["config"], "volatile.base_image");
  auto declared = text_field(entry.source, "alias") + text_field(entry.source, "fingerprint");
  if (!TRY(is_from_source(session, entry, base_image)))
    out.push_back({entry.of, "image", declared.empty() ? "none" : declared,
                   base_image.empty() ? "none" : base_image.substr(0, 12)});
  return out;
}

} // namespace troupe
