#include "actors/daemon/server.hpp"
#include "actors/config/oidc_settings.hpp"
#include "actors/config/server_keys.hpp"
#include "gateway/rest/access_entitlements.hpp"
#include "gateway/rest/overviews.hpp"
#include "gateway/rest/request.hpp"
#include "gateway/rest/routes.hpp"
#include "gateway/trust/tls_listeners.hpp"
#include "gateway/views/json_lists.hpp"
#include "gateway/views/key_metadata.hpp"
#include "gateway/views/server_facts.hpp"
#include "messages/json_text.hpp"
#include "messages/release.hpp"

#include <nlohmann/json.hpp>

namespace troupe {
namespace {

// The server object is asked for by every client at every connection: it is made once per configuration.
struct cached_server {
  std::shared_ptr<const std::string> whole; // the sync answer, but for its end, which is another one for each caller
  config_map config;
  announcement announced;
  std::string etag;
  std::string_view accelerator;
};

// Who the caller is, for clients that show it.
std::string caller_fields(const principal& who) {
  std::string out;
  write_json_name(out, "auth_user_name");
  write_json_string(out, who.username);
  write_json_name(out, "auth_user_method");
  write_json_string(out, who.protocol);
  return ',' + out;
}

/// With our own version beside LXD's. Quotes in values are escaped: only the field itself looks like this.
std::string shown_server(const services& with, const config_map& config, const announcement& announced) {
  constexpr std::string_view environment = "\"environment\":{";
  auto out = server_json(with, config, announced);
  return out.insert(out.find(environment) + environment.size(), R"("troupe_version":")" + release_version() + R"(",)");
}

cached_server make_server(const services& with, config_map config, announcement announced) {
  auto accelerator = host_accelerator(with);
  auto metadata = shown_server(with, config, announced);
  std::string body =
      R"({"type":"sync","status":"Success","status_code":200,"operation":"","error_code":0,"error":"","metadata":)";
  body.append(metadata, 0, metadata.size() - 1);
  auto etag = etag_of(dump_json(nlohmann::json(config)));
  return {std::make_shared<const std::string>(std::move(body)), std::move(config), std::move(announced),
          std::move(etag), accelerator};
}

void change_config(const rest_request& from, bool patch) {
  auto json = json_body(from);
  if (!json) return reply_error(from, json.error());
  if (!json->is_object() || !json->contains("config") || !(*json)["config"].is_object())
    return reply_error(from, {fault::invalid, "Field \"config\" must be an object"});
  change_server_config request{from.head, {}, patch, from.etag()};
  if (auto etag = from.etag();
      !etag.empty() && etag != etag_of(dump_json(nlohmann::json(shown_server_config(from.with().db.read())))))
    return reply_error(from,
                       {fault::precondition, "The configuration was changed in the meantime (ETag does not match)"});
  for (auto& [key, value] : (*json)["config"].items()) {
    if (value.is_structured())
      return reply_error(from, {fault::invalid, "Field \"config." + key + "\" must be a string"});
    request.config[key] = value.is_string() ? value.get<std::string>() : value.is_null() ? "" : dump_json(value);
  }
  ask_sync(from, role::server, "", request);
}

} // namespace

void get_root(const rest_request& from) {
  bool browser = from.http->header("Accept").find("text/html") != std::string_view::npos;
  if (!browser) return reply_sync(from, R"(["/1.0"])");
  http_response out;
  out.status = 303;
  out.headers = {{"Location", "/ui/"}};
  from.answer.send(std::move(out));
}

void get_server(const rest_request& from) {
  auto level = from.head->who.level;
  if (level == trust::none || level == trust::metrics)
    return reply_sync(from, untrusted_server_json(oidc_settings_of(from.with().db.read()).on()));
  static thread_local cached_server caches[2];
  bool whole = from.head->who.may("can_edit", the_server()); // its configuration, too
  auto& cache = caches[whole];
  auto config = whole ? shown_server_config(from.with().db.read()) : config_map{};
  auto announced = announced_by(from.context.listeners, from.with().db.read());
  if (!cache.whole || cache.config != config || cache.announced != announced ||
      cache.accelerator != host_accelerator(from.with()))
    cache = make_server(from.with(), std::move(config), std::move(announced));
  if (asks_for_entitlements(from)) {
    auto shown = shown_server(from.with(), cache.config, cache.announced);
    shown.pop_back();
    return reply_sync(from, shown + caller_fields(from.head->who) + '}', cache.etag);
  }
  http_response out;
  out.headers = {{"Content-Type", "application/json"}, {"ETag", '"' + cache.etag + '"'}};
  out.body.emplace_back(cache.whole);
  out.body.emplace_back(caller_fields(from.head->who) + "}}\n");
  from.answer.send(std::move(out));
}

void put_server(const rest_request& from) { change_config(from, false); }
void patch_server(const rest_request& from) { change_config(from, true); }

void get_configuration_keys(const rest_request& from) { reply_sync(from, *key_metadata_json()); }

void get_resources(const rest_request& from) {
  reply_from_blocking_thread(from, []() -> outcome<std::string> { return resources_json(); });
}

} // namespace troupe
