#include "cli/http/server.hpp"
#include "cli/remote/chosen_server.hpp"
#include "cli/server/runs.hpp"
#include "messages/json_read.hpp"
#include "messages/json_text.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

#include <cctype>
#include <iostream>
#include <nlohmann/json.hpp>

namespace troupe {

using nlohmann::json;

outcome<void> run_query(const invocation& call) {
  auto& typed = call.text("PATH");
  auto colon = typed.starts_with('/') ? std::string::npos : typed.find(':');
  auto remote_prefix = colon == std::string::npos ? "" : typed.substr(0, colon + 1);
  http_call request{.method = call.text("--request"), .target = typed.substr(remote_prefix.size())};
  if (!request.target.starts_with('/')) return fail(fault::invalid, "The path must start with /");
  request.method = upper(request.method);
  for (auto* text : {&request.method, &request.target})
    for (unsigned char c : *text)
      if (c <= ' ' || c == 0x7f)
        return fail(fault::invalid, "Spaces and control characters must be percent-encoded in a path");
  if (auto& data = call.text("--data"); !data.empty()) {
    if (try_parse_json(data).is_discarded()) return fail(fault::invalid, "The data is not valid JSON");
    request.headers.emplace_back("Content-Type", "application/json");
    request.body.emplace_back(data);
  }
  auto there = remote_prefix.empty() ? TRY(chosen_server(call)) : TRY(find_remote(call, remote_prefix)).on;
  auto& daemon = there.at;
  auto reply = TRY(daemon.http().send(request));
  auto envelope = parse_json_text(reply.body).value_or(json{});
  bool enveloped = envelope.is_object() && envelope.contains("type") && envelope.contains("metadata");
  if (!enveloped || call.flag("--raw")) {
    std::cout << reply.body;
    if (reply.status >= 400)
      return fail(fault_of_status(reply.status), "The server answered with status " + std::to_string(reply.status));
    return {};
  }
  if (envelope.value("type", "") == "error") return fail(fault_of_status(reply.status), envelope.value("error", ""));
  auto shown = std::move(envelope["metadata"]);
  if (call.flag("--wait") && envelope.value("type", "") == "async") {
    auto done = TRY(daemon.finish(envelope));
    shown = std::move(done);
  }
  std::cout << dump_json(shown, {.indent = 2}) << '\n';
  return {};
}

} // namespace troupe
