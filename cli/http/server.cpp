#include "cli/http/server.hpp"

#include "cli/base/fields.hpp"
#include "messages/json_read.hpp"
#include "messages/json_text.hpp"
#include "messages/try.hpp"

#include <nlohmann/json.hpp>

namespace troupe {

using nlohmann::json;

namespace {

constexpr int status_failure = 400;

/// The envelope of a reply; an error envelope, and what is none, as an error.
outcome<json> open_envelope(const http_call& call, const http_reply& reply) {
  auto envelope = parse_json_text(reply.body).value_or(json{});
  if (!envelope.is_object() || !envelope.contains("type"))
    return fail(fault_of_status(reply.status), call.method + " " + call.target + " was answered with status " +
                                                   std::to_string(reply.status) + " and no JSON envelope");
  if (text_of(envelope, "type") == "error") return fail(fault_of_status(reply.status), text_of(envelope, "error"));
  return envelope;
}

/// A name such as "web/" or "office:" leaves a part of the path empty. A server may take that for the collection.
outcome<void> check_path_names(std::string_view target) {
  auto path = target.substr(0, target.find('?'));
  if (path == "/" || (!path.ends_with('/') && path.find("//") == path.npos)) return {};
  return fail(fault::invalid, "A name is missing in " + std::string{path});
}

} // namespace

fault fault_of_status(int status) noexcept {
  switch (status) {
    case 400:
      return fault::invalid;
    case 401:
    case 403:
      return fault::forbidden;
    case 404:
      return fault::not_found;
    case 409:
      return fault::already_exists;
    case 412:
      return fault::precondition;
    case 413:
      return fault::too_large;
    case 503:
      return fault::wrong_state;
    default:
      return fault::backend_failed;
  }
}

error server::explain(error refused) const {
  auto& where = http_.where();
  if (refused.code != fault::forbidden || !where.socket.empty() || where.tokens) return refused;
  auto about = http_.send({.target = "/1.0"});
  auto envelope = about ? parse_json_text(about->body).value_or(json{}) : json{};
  if (!envelope.is_object() || envelope.value("/metadata/auth"_json_pointer, "") != "untrusted") return refused;
  auto name = where.remote.empty() ? "NAME" : where.remote;
  refused.message =
      "This client is not trusted by the remote \"" + name + "\" at " + where.text() +
      ". Create a token there (troupe config trust add --name NAME), then run here: troupe remote remove " + name +
      ", troupe remote add " + name + " TOKEN";
  return refused;
}

outcome<json> server::request(const http_call& call) const {
  TRY(check_path_names(call.target));
  auto reply = TRY(http_.send(call));
  auto envelope = open_envelope(call, reply);
  return envelope ? std::move(envelope) : tl::unexpected{explain(envelope.error())};
}

outcome<void> server::download(const http_call& call) const {
  TRY(check_path_names(call.target));
  auto reply = TRY(http_.send(call));
  if (reply.status == 200) return {};
  auto refused = open_envelope(call, reply);
  return refused ? fail(fault::backend_failed, call.target + " is not a file")
                 : tl::unexpected{explain(refused.error())};
}

outcome<json> server::get(const std::string& target) const {
  auto envelope = TRY(request({.target = target}));
  return std::move(envelope["metadata"]);
}

outcome<json> server::change(const std::string& method, const std::string& target, const json& body) const {
  http_call call{.method = method, .target = target};
  if (!body.is_null()) {
    call.headers.emplace_back("Content-Type", "application/json");
    call.body.emplace_back(dump_json(body));
  }
  auto envelope = TRY(request(call));
  if (text_of(envelope, "type") == "async") return finish(envelope);
  return std::move(envelope["metadata"]);
}

outcome<json> server::finish(const json& envelope) const {
  auto path = text_of(envelope, "operation");
  path.resize(std::min(path.size(), path.find('?')));
  auto operation = get(path + "/wait");
  if (!operation) return operation;
  if (!operation->is_object()) return fail(fault::backend_failed, "The server's operation is not a JSON object");
  auto problem = text_of(*operation, "err");
  if (operation->value("status_code", 0) >= status_failure && problem.empty())
    problem = "The operation failed: " + text_of(*operation, "status");
  if (!problem.empty()) return fail(fault_of_status(operation->value("status_code", status_failure)), problem);
  return operation;
}

} // namespace troupe
