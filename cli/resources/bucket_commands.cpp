#include "cli/resources/bucket_commands.hpp"

#include "cli/resources/arguments.hpp"
#include "cli/resources/definition.hpp"
#include "cli/resources/kinds.hpp"
#include "cli/resources/standard_commands.hpp"
#include "cli/resources/verbs.hpp"
#include "messages/try.hpp"

#include <iostream>
#include <nlohmann/json.hpp>

namespace troupe {
namespace {

constexpr argument of_bucket_pool{"POOL", argument::kind::required_positional,
                                  "name of the storage pool, or REMOTE:NAME"};
constexpr argument new_bucket_arguments[] = {
    of_bucket_pool,
    {"NAME", argument::kind::required_positional, "name of the storage bucket"},
    arg::settings,
    arg::description};
constexpr argument new_key_arguments[] = {
    of_bucket_pool,
    {"BUCKET", argument::kind::required_positional, "name of the storage bucket"},
    {"NAME", argument::kind::required_positional, "name of the storage bucket key"},
    {"--role", argument::kind::text, "admin or read-only (default: read-only)", "", "admin read-only"},
    {"--access-key", argument::kind::text, "access key (default: a random one)"},
    {"--secret-key", argument::kind::text, "secret key (default: a random one)"},
    arg::description};

// A dry run answers with its plan, and a client that may not edit the bucket gets no secret.
outcome<void> create_and_print_key(const resource& one, const nlohmann::json& body) {
  auto key = TRY(one.on.at.change("POST", one.on.url(one.path.substr(0, one.path.rfind('/'))), body));
  if (key.is_object() && key.contains("access-key"))
    std::cout << "Access key: " << key.value("access-key", "") << "\nSecret key: " << key.value("secret-key", "")
              << '\n';
  return {};
}

outcome<void> create_bucket(const resource& one, const invocation& call) {
  return create_and_print_key(one, TRY(creation_request(one, call, {{"name", one.name}})));
}

outcome<void> create_bucket_key(const resource& one, const invocation& call) {
  nlohmann::json typed{{"name", one.name}};
  for (std::string field : {"description", "role", "access-key", "secret-key"}) typed[field] = call.text("--" + field);
  auto body = TRY(with_definition(one.noun, one.writable, call, typed));
  if (text_of(body, "role").empty()) body["role"] = "read-only";
  return create_and_print_key(one, body);
}

} // namespace

std::vector<command> bucket_commands() {
  return {{.name = "storage bucket create",
           .summary = "Create a storage bucket, and print its key \"admin\"",
           .arguments = new_bucket_arguments,
           .run = with<find_standard, create_bucket>,
           .kind = find_resource_kind("storage_bucket")},
          {.name = "storage bucket key create",
           .summary = "Create a storage bucket key, and print it",
           .arguments = new_key_arguments,
           .run = with<find_standard, create_bucket_key>,
           .kind = find_resource_kind("storage_bucket_key")}};
}

} // namespace troupe
