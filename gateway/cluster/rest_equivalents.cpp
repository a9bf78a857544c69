#include "gateway/cluster/rest_equivalents.hpp"

#include "messages/config_map.hpp"
#include "messages/json.hpp"
#include "messages/json_read.hpp"
#include "messages/json_text.hpp"
#include "messages/percent.hpp"
#include "messages/try.hpp"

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

} // namespace

outcome<rest_equivalent> rest_equivalent_of(schema::MemberRequest::Reader request) {
  using rest = rest_equivalent;
  auto name = text(request.getName());
  path_segments operation{"1.0", "operations", name}, instance{"1.0", "instances", name};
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
  if (!got.is_object()) return member_reply{};
  switch (request.body.read([](auto asked) { return asked.which(); })) {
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
