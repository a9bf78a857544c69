// The pages docs/reference/*-options.md are generated from the tables of config keys. TROUPE_WRITE_DOCS=1 writes them.

#include "actors/config/config_keys.hpp"
#include "actors/config/device_options.hpp"
#include "actors/config/instance_kinds.hpp"
#include "actors/resources/hooks.hpp"
#include "gateway/views/key_metadata.hpp"
#include "tests/support/catch.hpp"

#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <nlohmann/json.hpp>

namespace troupe {
namespace {

std::string_view timing_words(applies when) {
  switch (when) {
    case applies::at_once:
    case applies::in_place:
      return "immediately";
    case applies::at_restart:
      return "at the next start";
    case applies::stopped:
      return "while stopped";
  }
  return {};
}

std::string code(std::string_view text) { return text.empty() ? "" : "`" + std::string{text} + "`"; }

std::string form_of(const value_form& form, std::string_view choices) {
  if (choices.empty()) return describe(form);
  std::string out{choices};
  for (size_t at = 0; (at = out.find(' ', at)) != out.npos; at += 2) out.replace(at, 1, ", ");
  return out;
}

std::string state_of(std::string_view refused) {
  return refused.empty() ? "works" : "refused: " + std::string{refused};
}

std::string tenants(const config_key& row) {
  if (row.tenant_safe) return "yes";
  return row.rule.empty() ? "no" : code(std::string{row.rule} + "=allow");
}

std::string key_line(const config_key& row) {
  auto line = "| " + code(row.key) + " | " + std::string{row.meaning};
  if (auto kind = kind_with(row.key); !kind.empty()) line += " (" + std::string{kind} + " only)";
  line += " | ";
  if (!row.refused.empty()) return line + "| | | | " + state_of(row.refused) + " |\n";
  return line + form_of(*row.form, row.choices) + " | " + code(row.fallback) + " | " +
         std::string{timing_words(row.when)} + " | " + tenants(row) + " | works |\n";
}

std::string option_line(const config_key& row) {
  auto line = "| " + code(row.key) + " | " + std::string{row.meaning} + " | ";
  if (!row.refused.empty()) return line + "| | | " + state_of(row.refused) + " |\n";
  return line + form_of(*row.form, row.choices) + (row.required ? ", required" : "") + " | " + code(row.fallback) +
         " | " + (row.when == applies::in_place ? "immediately" : "by replugging") + " | works |\n";
}

std::string instance_page() {
  std::string out =
      "# Instance and device options\n\n"
      "This page lists every config key and device option that LXD has for instances. Each one works, or is refused "
      "with the reason shown.\n\n"
      "The column \"applies\" says when a change takes effect on a running instance. A device that is replugged is "
      "removed and added again.\nA change of a profile applies in the same way. The column \"tenants\" says what a "
      "[restricted project](../how-to/projects.md) needs.\n\n"
      "## Keys\n\n"
      "| key | meaning | value | default | applies | tenants | |\n|---|---|---|---|---|---|---|\n";
  for (auto& row : instance_keys()) out += key_line(row);
  out += "\n## Devices\n\n| device | meaning | tenants | |\n|---|---|---|---|\n";
  for (auto& kind : device_kinds())
    out += "| " + code(kind.kind) + " | " + std::string{kind.meaning} + " | " +
           (kind.rule.empty() ? "" : code(std::string{kind.rule})) + " | " + state_of(kind.refused) + " |\n";
  for (auto& kind : device_kinds()) {
    if (!kind.refused.empty() || kind.kind == "none") continue;
    out += "\n### " + std::string{kind.kind} +
           "\n\n| option | meaning | value | default | applies | |\n|---|---|---|---|---|---|\n";
    for (auto& row : kind.options) out += option_line(row);
  }
  return out;
}

/// A page from GET /1.0/metadata/configuration.
struct option_page {
  std::string_view file, title, introduction;
  std::string_view entities; // the entity's name, or what the names begin with
};

constexpr option_page option_pages[] = {
    {"server-options.md", "Server options",
     "Set these keys with `lxc config set KEY=VALUE`. In a [cluster](../how-to/cluster.md) they apply to all members, "
     "except those marked \"per member\".",
     "server"},
    {"project-options.md", "Project options",
     "Set these keys with `lxc project set NAME KEY=VALUE`. [Projects](../how-to/projects.md) explains their use.",
     "project"},
    {"network-options.md", "Network options",
     "Set these keys with `lxc network set NAME KEY=VALUE`. Every [network](../how-to/networks.md) also takes "
     "`user.*`.",
     "network-"},
    {"storage-options.md", "Storage pool and volume options",
     "Set the keys of a [pool](../how-to/storage-pools.md) with `lxc storage set POOL KEY=VALUE`, and those of a "
     "[custom volume](../how-to/volumes.md) with `lxc storage volume set POOL NAME KEY=VALUE`.",
     "storage-"},
    {"sink-options.md", "Sink options", "These are the keys of each type of [sink](../how-to/sinks.md).", "sink-"},
};

std::string metadata_line(const std::string& key, const nlohmann::json& about) {
  auto form = about.value("longdesc", "");
  for (std::string_view front : {"Must be ", "One of: "})
    if (form.starts_with(front))
      form = front == "One of: " ? form_of(forms::text, form.substr(front.size())) : form.substr(front.size());
  return "| " + code(key) + " | " + about.value("shortdesc", "") +
         (about.value("scope", "") == "local" ? " (per member)" : "") + " | " +
         (form.empty() ? about.value("type", "") : form) + " | " + about.value("defaultdesc", "") + " |\n";
}

/// "network-bridge" and "network-conf" give "bridge"; "storage-dir" and "pool-conf" give "dir pool".
std::string heading_of(const option_page& page, const std::string& entity, const std::string& section) {
  if (!page.entities.ends_with('-')) return section;
  auto type = entity.substr(page.entities.size()), noun = section.substr(0, section.find('-'));
  return page.entities.starts_with(noun) ? type : type + " " + noun;
}

std::string metadata_page(const option_page& page) {
  auto out = "# " + std::string{page.title} + "\n\n" + std::string{page.introduction} +
             "\nKeys of LXD that are not listed are refused: see [limits](../limits.md).\n";
  const auto metadata = nlohmann::json::parse(*key_metadata_json());
  for (const auto& [entity, sections] : metadata.at("configs").items()) {
    if (!entity.starts_with(page.entities) || sections.contains("conf")) continue; // "conf": of a resource kind
    for (const auto& [section, listed] : sections.items()) {
      out +=
          "\n## " + heading_of(page, entity, section) + "\n\n| key | meaning | value | default |\n|---|---|---|---|\n";
      for (const auto& row : listed.at("keys")) out += metadata_line(row.begin().key(), row.begin().value());
    }
  }
  return out;
}

std::string permissions_of(const resource_kind& kind) {
  auto& guard = guarding_kind(kind);
  if (guard.access == permissions::administrators) return "administrators only";
  if (&guard != &kind) return "`can_view` and `can_edit` on the " + guard.noun();
  return "`can_view`, `can_edit` and `can_delete` on it; " + code("can_create_" + plural_of(kind.type)) + " on the " +
         (kind.in_project() ? "project" : "server");
}

std::string kinds_page() {
  std::string out = "# Resource kinds\n\nThese resources share their [REST routes](rest-api.md) and [bus "
                    "methods](bus.md): list (with `recursion` and `filter`), create, get, replace,\n"
                    "patch and delete. An update accepts `If-Match`, and every change accepts `plan=true`. Renaming or "
                    "deleting a resource includes the resources below it.\n";
  const auto configs = nlohmann::json::parse(*key_metadata_json()).at("configs");
  for (auto& kind : resource_kinds()) {
    auto event = kind.event_prefix();
    out += "\n## " + std::string{kind.title} + "\n\n- URL: " + code(kind.url) +
           (kind.renamable ? "; POST renames it" : "") + "\n";
    if (kind.feature == "always")
      out += "- Belongs to a project\n";
    else if (kind.in_project())
      out += "- Belongs to a project that has " + code(kind.feature) + "; other projects use those of `default`\n";
    out += "- Entitlements: " + permissions_of(kind) + "\n- Events: " + code(event + "-created") + ", `-updated`" +
           (kind.renamable ? ", `-renamed`" : "") + ", `-deleted`\n";
    if (!kind.command.empty()) out += "- Commands: " + code("troupe " + std::string{kind.command}) + "\n";
    out += "- Example: " + code(hooks_of(kind).example) + "\n";
    if (hooks_of(kind).keys.empty()) continue;
    out += "\n| key | meaning | value | default |\n|---|---|---|---|\n";
    for (const auto& row : configs.at(event).at("conf").at("keys"))
      out += metadata_line(row.begin().key(), row.begin().value());
  }
  return out;
}

void check_page(std::string_view name, const std::string& content) {
  CAPTURE(name);
  auto wanted = content + "\nThis page is generated from the tables that validate the keys.\n";
  auto file = std::filesystem::path{TROUPE_SOURCE} / "docs/reference" / name;
  if (std::getenv("TROUPE_WRITE_DOCS") != nullptr) std::ofstream{file} << wanted;
  std::ifstream in{file};
  CHECK(std::string{std::istreambuf_iterator<char>{in}, {}} == wanted);
}

} // namespace

TEST_CASE("docs list the options as the tables define them") {
  check_page("resource-kinds.md", kinds_page());
  check_page("instance-options.md", instance_page());
  for (const auto& page : option_pages) check_page(page.file, metadata_page(page));
}

} // namespace troupe
