#include "actors/jobs/replication_source.hpp"

#include "messages/json_read.hpp"
#include "messages/json_text.hpp"
#include "messages/percent.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"
#include "runtime/base/uuid.hpp"
#include "runtime/listen_address.hpp"
#include "runtime/log.hpp"

namespace troupe {

outcome<replication_source> replication_source::connect(job_run& run) {
  replication_source out{run};
  if (run.setting("source.address").empty()) {
    TRY(out.choose_member(run.setting("member")));
    out.certificate_ = cluster_certificate(run.with.db.read());
    return out;
  }
  outcome<nlohmann::json> about;
  for (auto& address : TRY(parse_listen_addresses(run.setting("source.address"), default_https_port))) {
    out.address_ = address.text;
    auto answer = out.call("GET", "/1.0"); // another server may have one of the addresses
    if (answer || about || answer.error().code != fault::unavailable) about = answer;
    if (about) break;
  }
  if (TRY(about).value("auth", "") != "trusted") {
    auto token = std::string{trimmed(run.setting("source.token"))};
    // LXD 5.0 takes a token as the password.
    auto added =
        out.call("POST", "/1.0/certificates", {{"type", "client"}, {"password", token}, {"trust_token", token}});
    if (!added)
      return fail(fault::forbidden,
                  "The source does not trust this server; set a new source.token (" + added.error().message + ')');
    about = out.call("GET", "/1.0");
  }
  out.certificate_ = TRY(about).value("/environment/certificate"_json_pointer, "");
  out.extensions_ = about->value("api_extensions", std::set<std::string>{});
  return out;
}

outcome<void> replication_source::choose_member(const std::string& name) {
  member_ = TRY(member_named(run_->with.db.read(), name));
  if (!member_.online) return fail(fault::unavailable, "Cluster member \"" + name + "\" is offline");
  return {};
}

outcome<nlohmann::json> replication_source::call(const char* method, const std::string& target,
                                                 const nlohmann::json& body) const {
  if (run_->context.is_cancelled()) return job_cancelled();
  return send({method, target, body.is_null() ? "" : dump_json(body)});
}

outcome<nlohmann::json> replication_source::send(const member_rest_request& request) const {
  if (is_own_cluster()) {
    awaited<outcome<std::string>> result;
    call_member_by_rest(run_->with, member_.id, request, result);
    TRY(run_->context.wait([&] { return result.is_ready(); }));
    return result.get().and_then(parse_json_text);
  }
  auto* peers = run_->host.peers.load();
  if (!peers) return fail(fault::busy, "The server is starting or stopping");
  auto answer = peers->call(run_->context, address_, run_->setting("source.fingerprint"), request);
  if (!answer && answer.error().code == fault::unavailable)
    return fail(fault::unavailable, "The source does not answer at " + address_);
  return answer.and_then(parse_json_text);
}

outcome<void> replication_source::change(const char* method, const std::string& target,
                                         const nlohmann::json& body) const {
  return await(TRY(call(method, target, body)));
}

outcome<void> replication_source::await(nlohmann::json operation) const {
  constexpr int succeeded = 200; // lower codes mean that it runs
  auto wait = "/1.0/operations/" + percent_encoded(operation.value("id", "")) + "/wait?timeout=5";
  while (operation.value("status_code", succeeded) < succeeded) operation = TRY(call("GET", wait));
  if (operation.value("status_code", 0) == succeeded) return {};
  return fail(fault::backend_failed, operation.value("err", "The source's operation has failed"));
}

outcome<nlohmann::json> replication_source::offer(const std::string& url) const {
  auto operation = TRY(call("POST", url, {{"migration", true}, {"live", false}})); // LXD's default is live
  auto server = "https://" + (is_own_cluster() ? member_.address : address_);
  return nlohmann::json{{"type", "migration"},
                        {"mode", "pull"},
                        {"operation", server + "/1.0/operations/" + percent_encoded(operation.value("id", ""))},
                        {"secrets", operation.value("metadata", config_map{})},
                        {"certificate", certificate_}};
}

outcome<remote_view> replication_source::open_view(const std::string& url) const {
  if (!has_extension(views_extension)) return remote_view{};
  remote_view out{make_uuid_v4()};
  auto operation = TRY(call("POST", out.url_of(url) + "&view-action=open", {{"migration", true}, {"live", false}}));
  if (!operation.contains("id")) return remote_view{"none"};
  if (operation.value("class", "") != "task") return remote_view{}; // an older member has offered a migration instead
  out.omitted = operation.value("/metadata/omitted_volumes"_json_pointer, std::set<std::string>{});
  auto ready = await(std::move(operation));
  if (!ready) close_view(url, out);
  return ready.map([&] { return out; });
}

void replication_source::close_view(const std::string& url, const remote_view& opened) const {
  if (!opened.is_open()) return;
  auto closed = send({"POST", opened.url_of(url) + "&view-action=close", R"({"migration":true,"live":false})"});
  if (!closed) log().info("Job {}: the source's view was not closed: {}", run_->job.name, closed.error().message);
}

} // namespace troupe
