#include "cli/tasks/migration.hpp"

#include "cli/base/interrupt.hpp"
#include "cli/tasks/task.hpp"
#include "messages/config_map.hpp"
#include "messages/json_text.hpp"
#include "messages/try.hpp"

namespace troupe {

using nlohmann::json;

namespace {

std::string path_of(const std::string& name) {
  auto slash = name.find('/');
  auto path = "/1.0/instances/" + percent_encoded(name.substr(0, slash));
  return slash == std::string::npos ? path : path + "/snapshots/" + percent_encoded(name.substr(slash + 1));
}

struct address {
  std::string url, certificate;
};

/// Where other servers reach this one; no URL if they cannot.
outcome<address> address_of(const remote& at, const interrupt& stop) {
  auto about = TRY(at.at.until(stop).get("/1.0"));
  auto& environment = about["environment"];
  address out{"", environment.value("certificate", "")};
  auto& where = at.at.http().where();
  if (where.socket.empty()) {
    out.url = where.text();
  } else if (auto all = environment.value("addresses", json::array()); !all.empty()) {
    out.url = "https://" + all[0].get<std::string>();
  }
  return out;
}

/// One side waits for the other: what that must know to connect.
outcome<json> offer(const remote& at, const interrupt& stop, const std::string& path, const json& body) {
  http_call post{.method = "POST", .target = at.url(path)};
  post.headers.emplace_back("Content-Type", "application/json");
  post.body.emplace_back(dump_json(body));
  auto begun = TRY(at.at.until(stop).request(post));
  auto operation = begun.value("operation", "");
  return json{{"operation", operation.substr(0, operation.find('?'))},
              {"secrets", begun.value("/metadata/metadata"_json_pointer, json::object())}};
}

outcome<void> pull(const remote& from, const remote& to, const interrupt& stop, server_copy& what,
                   const address& source) {
  what.options["migration"] = true;
  auto offered = TRY(offer(from, stop, what.path, what.options));
  what.wanted["source"].update({{"mode", "pull"},
                                {"operation", source.url + offered["operation"].get<std::string>()},
                                {"secrets", offered["secrets"]},
                                {"certificate", source.certificate}});
  return do_task(to, stop, "Copying " + what.name, "POST", to.url(what.collection), what.wanted).map([](auto&&) {});
}

outcome<void> push(const remote& from, const remote& to, const interrupt& stop, server_copy& what,
                   const address& target) {
  what.wanted["source"]["mode"] = "push";
  auto offered = TRY(offer(to, stop, what.collection, what.wanted));
  auto operation = offered["operation"].get<std::string>();
  what.options["migration"] = true;
  what.options["target"] = {
      {"operation", target.url + operation}, {"secrets", offered["secrets"]}, {"certificate", target.certificate}};
  TRY(do_task(from, stop, "Copying " + what.name, "POST", from.url(what.path), what.options));
  auto ended = TRY(to.at.until(stop).get(operation + "/wait"));
  auto why = ended.value("err", "");
  return why.empty() ? outcome<void>{} : fail(fault::backend_failed, why);
}

} // namespace

outcome<void> copy_between(const remote& from, const remote& to, const interrupt& stop, server_copy what,
                           const std::string& mode) {
  auto source = TRY(address_of(from, stop));
  auto target = TRY(address_of(to, stop));
  bool pulls = mode == "pull" || (mode.empty() && !source.url.empty());
  auto& reached = pulls ? source : target;
  if (reached.url.empty())
    return fail(fault::wrong_state, "Neither server can reach the other: set core.https_address on one of them");
  what.wanted["source"] = what.options;
  what.wanted["source"]["type"] = "migration";
  return (pulls ? pull : push)(from, to, stop, what, reached);
}

outcome<void> copy_between(const remote& from, const std::string& name, const remote& to, const interrupt& stop,
                           const json& wanted, const std::string& mode, const json& options) {
  return copy_between(from, to, stop, {name, path_of(name), "/1.0/instances", wanted, options}, mode);
}

outcome<void> check_movable(const std::string& name, const nlohmann::json& config) {
  if (!is_true(config.value("security.protection.delete", ""))) return {};
  return fail(fault::wrong_state, name + " is protected by security.protection.delete, so it cannot be moved");
}

outcome<void> as_end_of_move(outcome<void> deleted) {
  if (deleted) return {};
  return fail(deleted.error().code,
              "The copy on the other server is complete, but the source is not deleted: " + deleted.error().message);
}

} // namespace troupe
