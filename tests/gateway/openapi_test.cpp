// docs/reference/openapi.json is generated from the route table and the schemas. TROUPE_WRITE_DOCS=1 writes it.

#include "actors/records/resource_tables.hpp"
#include "actors/resources/hooks.hpp"
#include "gateway/rest/ids.hpp"
#include "gateway/rest/needs.hpp"
#include "messages/resource_kinds.hpp"
#include "runtime/base/text.hpp"
#include "tests/gateway/openapi_routes.hpp"
#include "tests/gateway/openapi_schemas.hpp"
#include "tests/support/catch.hpp"

#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <set>

namespace troupe::openapi {
namespace {

/// "network_forward" gives "NetworkForward", and so does "/network-{forward}".
std::string pascal_case(std::string_view text) {
  std::string out;
  bool first = true;
  for (unsigned char c : text) {
    if (std::isalnum(c) != 0) out += static_cast<char>(first ? std::toupper(c) : c);
    first = std::isalnum(c) == 0;
  }
  return out;
}

/// The seven standard routes of a kind.
group group_of(const resource_kind& kind, schema_set& schemas) {
  const auto& hooks = hooks_of(kind);
  auto name = pascal_case(kind.type) + "Resource", post = schemas.add(hooks.post), put = schemas.add(hooks.put);
  auto added = added_fields.contains(kind.type) ? added_fields.at(kind.type) : "";
  schemas.add({name, schemas.add(hooks.spec) + (kind.in_project() ? " project:string" : "") +
                         " used_by:[string]? access_entitlements:[string] " + added});
  auto root = kind.lineage().front()->collection().substr(std::string_view{"/1.0/"}.size());
  auto one = " " + std::string{kind.url.substr(kind.collection().size())}, noun = kind.noun();
  std::string scope = kind.in_project() ? "project " : "", member = kind.type == "network" ? "target " : "";
  group out{std::string{root.substr(0, root.find('/'))}, std::string{kind.collection()}, {}};
  out.entries = {
      {"GET", "List the " + noun + " resources", "", "list:" + name,
       scope + (kind.in_project() ? "all-projects " : "") + "filter entitlements"},
      {"POST", "Create one " + noun, post, member.empty() ? "created" : "created done", scope + member},
      {"GET" + one, "Get the " + noun, "", name, scope + member + "entitlements"},
      {"PUT" + one, "Update the " + noun, put, "done", scope + member + "If-Match"},
      {"PATCH" + one, "Change fields of the " + noun, put, "done", scope + member + "If-Match"},
      {"DELETE" + one, "Delete the " + noun, "", "done", kind.type == "project" ? "force-deletion tenant" : scope}};
  if (kind.renamable)
    out.entries.push_back(
        {"POST" + one, "Rename the " + noun, "Rename", kind.type == "project" ? "async" : "created", scope});
  return out;
}

struct tagged_entry : entry {
  std::string tag;
};

/// By "METHOD PATTERN".
std::map<std::string, tagged_entry> entries_of(const std::vector<group>& all) {
  std::map<std::string, tagged_entry> out;
  for (auto& each : all)
    for (auto& one : each.entries) {
      auto words = words_of(one.route);
      out[words[0] + ' ' + each.prefix + (words.size() > 1 ? words[1] : "")] = {one, each.tag};
    }
  return out;
}

bool is_public(const route& row) { return !row.pattern.starts_with("/internal") && !row.pattern.starts_with("/ui"); }
std::string key_of(const route& row) { return std::string{row.method} + ' ' + std::string{row.pattern}; }
bool takes_key(const route& row) { return row.change != starts::other && row.method != "GET" && row.method != "HEAD"; }
bool can_be_planned(const route& row) { return takes_key(row) && row.change == starts::operation; }

json reference(const std::string& section, const std::string& name) {
  return {{"$ref", "#/components/" + section + '/' + name}};
}

json json_content(json schema) { return {{"application/json", {{"schema", std::move(schema)}}}}; }
json binary() { return {{"schema", {{"type", "string"}, {"format", "binary"}}}}; }

json envelope(const std::string& type, json metadata, schema_set& schemas) {
  json own{{"type", {{"type", "string"}, {"enum", json::array({type})}}}, {"metadata", std::move(metadata)}};
  return {{"allOf", json::array({schemas.of("Envelope"), {{"type", "object"}, {"properties", std::move(own)}}})}};
}

json responses_of(const route& row, const entry& about, schema_set& schemas) {
  json out{{"default", reference("responses", "Error")}};
  std::string metadata = can_be_planned(row) ? "OperationPlan" : "";
  for (auto& reply : words_of(about.replies)) {
    if (reply == "created") {
      out["201"] = reference("responses", "Created");
    } else if (reply == "async") {
      out["202"] = reference("responses", "Operation");
    } else if (reply == "upgrade") {
      out["101"] = {{"description", "The connection switches protocols"}};
    } else if (reply == "binary") {
      out["200"]["content"]["application/octet-stream"] = binary();
    } else if (reply == "text") {
      out["200"]["content"]["text/plain"] = {{"schema", schemas.of("string")}};
    } else {
      auto type = reply.starts_with("list:") ? "[string]|[" + reply.substr(5) + ']' : reply;
      metadata += (metadata.empty() ? "" : "|") + (reply == "done" ? "Empty" : type);
    }
  }
  if (!metadata.empty()) out["200"]["content"].update(json_content(envelope("sync", schemas.of(metadata), schemas)));
  if (out.contains("200")) out["200"]["description"] = can_be_planned(row) ? "Success, or the plan" : "Success";
  if (row.method == "HEAD") out["200"].erase("content");
  return out;
}

bool names_resource(const route& row) {
  return std::ranges::any_of(
      resource_tables(), [&](auto& one) { return row.pattern.starts_with(one.url.substr(0, one.url.find('{') + 1)); });
}

json parameters_of(const route& row, const entry& about) {
  auto words = words_of(about.parameters);
  std::set<std::string> keys{words.begin(), words.end()};
  if (row.who == access::project) keys.insert("project");
  if (about.replies.starts_with("list:")) keys.insert("recursion");
  if (can_be_planned(row)) keys.insert({"plan", "X-Troupe-If-Plan"});
  if (can_use_trash(row)) keys.insert("trash");
  if (row.method != "GET" && names_resource(row)) keys.insert({"X-Troupe-If-ID", "X-Troupe-If-Version"});
  if (takes_key(row)) keys.insert({"Idempotency-Key", "Traceparent"});
  auto out = json::array();
  for (auto& key : keys) {
    CAPTURE(key);
    CHECK(std::ranges::count(parameters, key, &parameter::key) == 1);
    out.push_back(reference("parameters", key));
  }
  return out;
}

std::string access_of(const route& row) {
  if (row.who == access::open) return "public";
  if (row.who == access::admin) return "unrestricted";
  if (row.who == access::metrics) return "metrics";
  return row.who == access::project ? "project" : "trusted";
}

json operation_of(const route& row, const tagged_entry& about, schema_set& schemas) {
  json out{{"summary", about.summary},
           {"operationId", pascal_case(row.method) + pascal_case(row.pattern)},
           {"tags", json::array({about.tag})},
           {"parameters", parameters_of(row, about)},
           {"responses", responses_of(row, about, schemas)},
           {"x-access", access_of(row)}};
  if (auto need = need_of(row); !need.empty()) out["x-entitlement"] = need;
  if (!about.body.empty() && about.body != "binary")
    out["requestBody"]["content"] = json_content(schemas.of(about.body));
  if (about.body == "binary" || row.upload || row.takes_files)
    out["requestBody"]["content"]["application/octet-stream"] = binary();
  return out;
}

/// The path item of a pattern, with its parameters. "{name...}" becomes "{name}".
json& path_item(json& paths, std::string path) {
  if (auto dots = path.find("..."); dots != path.npos) path.erase(dots, 3);
  auto list = json::array();
  for (size_t at = 0; (at = path.find('{', at)) != path.npos; ++at)
    list.push_back({{"name", path.substr(at + 1, path.find('}', at) - at - 1)},
                    {"in", "path"},
                    {"required", true},
                    {"schema", {{"type", "string"}}}});
  paths[path]["parameters"] = std::move(list);
  return paths[path];
}

json components(schema_set& schemas, const json& paths) {
  auto response = [&](const char* description, const char* type, const char* metadata) -> json {
    return {{"description", description}, {"content", json_content(envelope(type, schemas.of(metadata), schemas))}};
  };
  auto cookie = [](const char* name, const char* description) -> json {
    return {{"type", "apiKey"}, {"in", "cookie"}, {"name", name}, {"description", description}};
  };
  json out;
  out["responses"] = {{"Created", response("Success; the Location header has the resource's URL", "sync", "object")},
                      {"Operation", response("A background operation has started", "async", "Operation")},
                      {"Error", response("Failure; error_code repeats the HTTP status", "error", "any")}};
  out["securitySchemes"] = {
      {"oidc", {{"type", "http"}, {"scheme", "bearer"}, {"description", "A token of the OpenID Connect provider"}}},
      {"session", cookie("__Host-session", "Set by /oidc/callback")},
      {"browser", cookie("__Host-browser", "Set by POST /browser/login")}};
  for (auto& each : parameters)
    out["parameters"][std::string{each.key}] = {{"name", each.name.empty() ? each.key : each.name},
                                                {"in", std::isupper(each.key.front()) != 0 ? "header" : "query"},
                                                {"description", each.description},
                                                {"schema", schemas.of(std::string{each.type})}};
  auto requests = json::array();
  for (const auto& path : paths)
    for (const auto& operation : path)
      if (operation.contains("requestBody")) requests.push_back(operation["requestBody"]);
  out["schemas"] = schemas.used(requests);
  return out;
}

constexpr auto preamble = R"({
  "openapi": "3.0.3",
  "info": {"title": "Troupe REST API", "version": "1.0",
           "description": "Generated from Troupe's route table and schemas. rest-api.md explains the conventions."},
  "servers": [{"url": "https://{host}:{port}",
               "variables": {"host": {"default": "localhost"}, "port": {"default": "8443"}}}],
  "security": [{}, {"oidc": []}, {"session": []}, {"browser": []}]
})";

json document() {
  schema_set schemas;
  schemas.add({"Empty", ""});
  schemas.add({"Envelope", "type:string status:string status_code:integer operation:string error_code:integer "
                           "error:string"});
  auto all = groups;
  for (auto& kind : resource_kinds()) all.push_back(group_of(kind, schemas));
  auto entries = entries_of(all);
  auto out = json::parse(preamble);
  for (auto& row : routes()) {
    if (!is_public(row)) continue;
    auto found = entries.extract(key_of(row));
    if (!found) FAIL("openapi_routes.hpp has no entry for " << key_of(row));
    std::string method{row.method};
    std::ranges::transform(method, method.begin(), [](unsigned char c) { return std::tolower(c); });
    path_item(out["paths"], std::string{row.pattern})[method] = operation_of(row, found.mapped(), schemas);
  }
  for (auto& [key, _] : entries) FAIL("There is no route for the entry " << key);
  out["components"] = components(schemas, out["paths"]);
  return out;
}

/// Puts each member on a line of its own, down to `depth` levels of objects.
std::string printed(const json& value, int depth) {
  if (depth == 0 || !value.is_object()) return value.dump();
  std::string out;
  for (const auto& [name, member] : value.items())
    out += (out.empty() ? "{\n" : ",\n") + json(name).dump() + ':' +
           printed(member, name == "components" ? depth : depth - 1);
  return out + "\n}";
}

} // namespace

TEST_CASE("docs describe every public route in the OpenAPI document") {
  auto wanted = printed(document(), 2) + '\n';
  auto file = std::filesystem::path{TROUPE_SOURCE} / "docs/reference/openapi.json";
  if (std::getenv("TROUPE_WRITE_DOCS") != nullptr) std::ofstream{file} << wanted;
  std::ifstream in{file};
  bool is_current = std::string{std::istreambuf_iterator<char>{in}, {}} == wanted;
  INFO("Run this test with TROUPE_WRITE_DOCS=1 to update " << file);
  CHECK(is_current);
}

} // namespace troupe::openapi
