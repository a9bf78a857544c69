#include "actors/config/value_forms.hpp"
#include "actors/jobs/job_status.hpp"
#include "messages/json_read.hpp"
#include "runtime/base/encoding.hpp"
#include "runtime/base/text.hpp"
#include "runtime/listen_address.hpp"

#include <nlohmann/json.hpp>

namespace troupe {
namespace {

constexpr value_form source_address_form{
    .json_type = "string", .words = "IP or IP:PORT, or several separated by commas", .parse = [](std::string_view v) {
      return parse_listen_addresses(v, default_https_port).map([](auto&&) {});
    }};
constexpr value_form fingerprint_form{"string", "64 hexadecimal digits",
                                      [](std::string_view v) { return v.size() == 64 && from_hex(v).has_value(); }};

constexpr config_key replication_job_keys[] = {
    {"drill.schedule", forms::times, "", "When everything is started on an isolated network, as a test"},
    {"instances", forms::line, "",
     "Patterns of the source's instance names, separated by commas. A pattern with ! excludes"},
    {"match", forms::line, "", "Select only instances with user.KEY, or user.KEY=VALUE"},
    {"member", forms::line, "", "Cluster member that holds the replicas. If unset, the member that creates the job"},
    {"paused", forms::boolean, "false", "Whether the job is prevented from running. A recovered job starts paused"},
    {"pool", forms::line, "",
     "Storage pool of the replicas. If unset, the pool with the name that it has on the source"},
    {"projects", forms::line, "", "Patterns of project names. If unset, all projects"},
    {"retries", forms::range<0, 10>, "3", "How often a scheduled run is repeated if it fails"},
    {"retries.delay", forms::span, "10M", "The wait before the first repeat. It doubles for each further one"},
    {"schedule", forms::times, "", "When the replicas are updated"},
    {"schedule.grace", forms::span, "6H", "How long after a scheduled time the job is overdue"},
    {"source.address", source_address_form, "",
     "Address of the source server. If unset, the token's; without a token, the other members of this cluster"},
    {"source.fingerprint", fingerprint_form, "",
     "SHA-256 fingerprint of the source's certificate. If unset, the token's"},
    {"source.token", forms::lines, "", "Trust token of the source, which the first run redeems", {.secret = true}},
};

outcome<void> complete_from_token(config_map& config) {
  auto decoded = from_base64(trimmed(get(config, "source.token")));
  auto token = parse_json_text(decoded.value_or("")).value_or(nlohmann::json{});
  if (!token.is_object() || !token["fingerprint"].is_string() || !token["addresses"].is_array())
    return fail(fault::invalid, "The source.token is not a trust token; create one on the source with \"troupe config "
                                "trust add --name NAME\"");
  std::vector<std::string> addresses;
  for (auto& address : token["addresses"])
    if (address.is_string()) addresses.push_back(address);
  config.emplace("source.address", joined(addresses, ","));
  config.emplace("source.fingerprint", token["fingerprint"].get<std::string>());
  return check_config({.owner = "replication job", .keys = replication_job_keys}, config);
}

outcome<void> validate_replication_job(resource_change& change) {
  auto config = to_map(change.after.asReader().as<schema::JobSpec>().getConfig());
  TRY(trim_secrets(replication_job_keys, config));
  if (config.contains("source.token")) TRY(complete_from_token(config));
  if (get(config, "source.address").empty() != get(config, "source.fingerprint").empty())
    return fail(fault::invalid, "The keys source.address and source.fingerprint must be set together");
  if (!is_clustered(change.records)) {
    if (!config.contains("source.address")) return fail(fault::invalid, "The key source.token is required");
    if (config.contains("member")) return fail(fault::invalid, "The key member needs a cluster");
    return settle_job_config(change, config);
  }
  auto before = to_map(change.before.as<schema::JobSpec>().getConfig());
  config.emplace("member", get(before, "member", own_name(change.records, "")));
  if (TRY(member_named(change.records, config["member"])).is_witness)
    return fail(fault::invalid, "A witness cannot hold replicas");
  return settle_job_config(change, config);
}

} // namespace

resource_hooks replication_job_hooks() {
  auto hooks = common_job_hooks();
  hooks.example = R"({"name": "standby", "config": {"source.address": "192.0.2.10:8443", "source.fingerprint": )"
                  R"("0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"}})";
  hooks.keys = replication_job_keys;
  hooks.validate = validate_replication_job;
  return hooks;
}

} // namespace troupe
