#include "gateway/cluster/rest_equivalents.hpp"

#include "messages/config_map.hpp"
#include "messages/json.hpp"
#include "messages/json_read.hpp"
#include "messages/json_text.hpp"
#include "messages/percent.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

#include <nlohmann/json.hpp>

namespace troupe {
namespace {

using request_kind = schema::MemberRequest::Which;
using path_segments = std::vector<std::string>;

template <class Reader>
std::string body_text(Reader body) {
  std::string out;
  write_json(out, body);
  return out;
}

std::string query_part(const char* key, capnp::Text::Reader value) {
  return value.size() == 0 ? "" : key + ('=' + percent_encoded(view(value)));
}

path_segments below(path_segments path, std::string segment) {
  path.push_back(std::move(segment));
  return path;
}

path_segments cluster_internal(std::string segment) { return {"internal", "cluster", std::move(segment)}; }

member_reply reply_with_operation(const nlohmann::json& operation) {
  config_map secrets;
  if (auto told = operation.value("metadata", nlohmann::json{}); told.is_object())
    for (auto stream : {"control", "fs", "disk", "memory"})
      if (told[stream].is_string()) secrets.emplace(stream, told[stream].get<std::string>());
  return member_reply::make([&](schema::MemberReply::Builder reply) {
    reply.setOperation(operation.value("id", ""));
    fill(reply.initSecrets(static_cast<unsigned>(secrets.size())), secrets);
  });
}

member_reply reply_with_unavailable(const nlohmann::json& pools) {
  std::vector<std::string> names;
  for (auto& pool : pools)
    if (pool.is_object() && pool.value("status", "") == "Unavailable") names.push_back(pool.value("name", ""));
  return member_reply::make([&](auto reply) { fill(reply.initPools(static_cast<unsigned>(names.size())), names); });
}

} // namespace

bool is_unknown_to_member(const member_request& request, const outcome<member_reply>& reply) {
  return !reply && reply.error().code == fault::unsupported &&
         request.body.read([](auto asked) { return asked.which() >= request_kind::INVENTORY; });
}

outcome<rest_equivalent> rest_equivalent_of(schema::MemberRequest::Reader request) {
  using rest = rest_equivalent;
  auto name = text(request.getName());
  path_segments operation{"1.0", "operations", name}, instance{"1.0", "instances", name};
  path_segments member{"1.0", "cluster", "members", name};
  auto target = query_part("target", request.getMember());
  path_segments volumes{"1.0", "storage-pools", text(request.getPool()), "volumes", "custom"};
  switch (request.which()) {
    case request_kind::AWAIT_OPERATION:
      return rest{"GET", below(operation, "wait")};
    case request_kind::CANCEL_OPERATION:
      return rest{"DELETE", operation};
    case request_kind::IS_RUNNING:
      return rest{"GET", below(instance, "state")};
    case request_kind::ALLOW_DELETION:
      return rest{"PATCH", instance, "", R"({"config":{"security.protection.delete":"false"}})"};
    case request_kind::CATCH_UP:
      return rest{"POST", cluster_internal("catch-up"), query_part("url", request.getCatchUp())};
    case request_kind::RECOVER_VOLUMES:
      return rest{"POST", {"internal", "recover", "import"}, "", "{}"};
    case request_kind::HAND_OVER_VOTE:
      return rest{"POST", cluster_internal("handover")};
    case request_kind::HEALTH:
      return rest{"GET", {"1.0", "cluster", "health"}};
    case request_kind::MEASURE_LOAD:
      return rest{"GET", cluster_internal("load")};
    case request_kind::CHANGE_STATE:
      return rest{"PUT", below(instance, "state"), "", body_text(request.getChangeState())};
    case request_kind::UPDATE_INSTANCE:
      return rest{"PUT", instance, "", body_text(request.getUpdateInstance())};
    case request_kind::RENAME_INSTANCE:
      return rest{"POST", instance, "", body_text(request.getRenameInstance())};
    case request_kind::DELETE_INSTANCE:
      return rest{"DELETE", instance};
    case request_kind::TAKE_OVER:
      return rest{"POST", cluster_internal("takeovers"), "", body_text(request.getTakeOver())};
    case request_kind::MOVE_INSTANCE: {
      auto move = request.getMoveInstance();
      nlohmann::json body{{"migration", true}, {"live", move.getLive()}};
      return rest{"POST", instance, query_part("target", move.getTo()), dump_json(body)};
    }
    case request_kind::MOVE_VOLUME: {
      auto move = request.getMoveVolume();
      nlohmann::json body{{"name", name}, {"migration", true}, {"source", {{"location", text(move.getFrom())}}}};
      return rest{"POST", below(volumes, name), query_part("target", move.getTo()), dump_json(body)};
    }
    case request_kind::ARRIVE:
      return rest{"POST", cluster_internal("arrivals"), query_part("pool", request.getPool()),
                  body_text(request.getArrive())};
    case request_kind::RECEIVE_COPY:
      return rest{"POST", volumes, "", body_text(request.getReceiveCopy())};
    case request_kind::SEND_INSTANCE:
      return rest{"POST", instance, "", body_text(request.getSendInstance())};
    case request_kind::SEND_VOLUME: {
      auto send = request.getSendVolume();
      auto path = below(volumes, name);
      if (send.getSnapshot().size() > 0) path.insert(path.end(), {"snapshots", text(send.getSnapshot())});
      return rest{"POST", path, "", body_text(send.getPost())};
    }
    case request_kind::INVENTORY:
      return rest{
          "GET", {"1.0", "cloud", "inventory"}, query_part("disks", joined(to_vector(request.getInventory()), ","))};
    case request_kind::UNAVAILABLE_POOLS:
      return rest{"GET", {"1.0", "storage-pools"}, "recursion=1"};
    case request_kind::EXIT_STATUS:
      return rest{"GET", operation};
    case request_kind::PREPARE: {
      auto part = request.getPrepare();
      nlohmann::json body{{"name", name}, {"config", to_map(part.getConfig())}};
      body[part.getIsNetwork() ? "type" : "driver"] = text(part.getType());
      return rest{"POST", {"1.0", part.getIsNetwork() ? "networks" : "storage-pools"}, target, dump_json(body)};
    }
    case request_kind::CHANGE_CONFIG:
      return rest{"PATCH", {"1.0"}, target, dump_json(nlohmann::json{{"config", to_map(request.getChangeConfig())}})};
    case request_kind::REMOVE_MEMBER:
      return rest{"DELETE", member, request.getRemoveMember() ? "force=1" : ""};
    case request_kind::CHANGE_MEMBER_STATE:
      return rest{"POST", below(member, "state"), "", body_text(request.getChangeMemberState())};
    case request_kind::CREATE_INSTANCE:
      return rest{"POST", {"1.0", "instances"}, target, body_text(request.getCreateInstance())};
    case request_kind::RUN_COMMAND:
      return rest{"POST", below(instance, "exec"), "", body_text(request.getRunCommand())};
  }
  return fail(fault::unsupported, "That cluster member runs an older release, which does not support this request");
}

outcome<member_rest_request> as_rest_request(const member_request& request) {
  auto rest = TRY(request.body.read(rest_equivalent_of));
  std::string target;
  for (auto& segment : rest.segments) target += '/' + percent_encoded(segment);
  target += "?project=" + percent_encoded(request.head->project) + (rest.query.empty() ? "" : '&' + rest.query);
  return member_rest_request{rest.method, target, rest.body, request.head};
}

outcome<member_reply> reply_from_rest(const member_request& request, const std::string& metadata) {
  auto got = TRY(parse_json_text(metadata));
  auto kind = request.body.read([](auto asked) { return asked.which(); });
  if (kind == request_kind::UNAVAILABLE_POOLS) return reply_with_unavailable(got);
  if (!got.is_object()) return member_reply{};
  switch (kind) {
    case request_kind::INVENTORY: {
      auto has = TRY(message_from<schema::CloudInventory>(got));
      return member_reply::make([&](auto reply) { has.read([&](auto seen) { reply.setInventory(seen); }); });
    }
    case request_kind::EXIT_STATUS:
      return member_reply::make(
          [&](auto reply) { reply.setExitStatus(got.value("/metadata/return"_json_pointer, -1)); });
    case request_kind::AWAIT_OPERATION:
      if (got.value("status_code", 0) != 200) return fail(fault::backend_failed, got.value("err", ""));
      return member_reply{};
    case request_kind::IS_RUNNING:
      return member_reply::make([&](auto reply) { reply.setIsRunning(got.value("pid", int64_t{0}) > 0); });
    case request_kind::HEALTH: {
      auto health = TRY(message_from<schema::ClusterHealth>(got));
      return member_reply::make([&](auto reply) { health.read([&](auto seen) { reply.setHealth(seen); }); });
    }
    case request_kind::MEASURE_LOAD: {
      auto load = TRY(message_from<schema::MemberLoad>(got));
      return member_reply::make([&](auto reply) { load.read([&](auto seen) { reply.setLoad(seen); }); });
    }
    default:
      return reply_with_operation(got);
  }
}

} // namespace troupe
