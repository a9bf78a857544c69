#include "actors/cluster/moves.hpp"
#include "actors/messaging/actor_fibers.hpp"
#include "actors/records/image_records.hpp"
#include "gateway/apply/local_api.hpp"
#include "gateway/bus/ask.hpp"
#include "gateway/bus/methods.hpp"
#include "gateway/rest/all_projects.hpp"
#include "gateway/views/figure_frames.hpp"
#include "gateway/views/key_metadata.hpp"
#include "gateway/views/resource_view.hpp"
#include "messages/json.hpp"
#include "messages/json_text.hpp"
#include "messages/percent.hpp"
#include "runtime/base/text.hpp"

namespace troupe::on_bus {
namespace {

/// For lists that REST composes. The request passes REST's own authorization.
kj::Promise<nlohmann::json> get_from_rest(const call_ptr& c, const std::string& target) {
  return answered_by<nlohmann::json>([&](auto then) {
    post(c->with().find(role::moves), fiber_work{[api = c->at.of->context.api, head = c->at.head, target, then] {
           then(api->call(*head, {"GET", target}).map([](local_reply&& got) { return std::move(got.metadata); }));
         }});
  });
}

kj::Promise<void> reply_items_from_rest(const call_ptr& c, const std::string& path, const std::string& query = {}) {
  return get_from_rest(c, path + "?project=" + percent_encoded(c->at.project()) + query)
      .then([c](nlohmann::json&& items) {
        value_of(read_json(nlohmann::json::object({{"items", std::move(items)}}), c->context.getResults()));
      });
}

kj::Promise<void> reply_json(const call_ptr& c, const std::string& json) {
  c->context.getResults().set("json", capnp::Text::Reader{json});
  return kj::READY_NOW;
}

} // namespace

kj::Promise<void> view_configuration_keys(const call_ptr& c) { return reply_json(c, *key_metadata_json()); }

kj::Promise<void> view_resource_kinds(const call_ptr& c) { return reply_json(c, resource_metadata_json()); }

kj::Promise<void> list_of_all_projects(const call_ptr& c) {
  auto params = c->params<bus::Bus::ListAllParams>();
  auto collection = text(params.getCollection());
  std::vector<std::string> segments{"1.0"};
  for (auto part : split(collection, '/')) segments.push_back(percent_encoded(part));
  http_request request;
  request.query.emplace("all-projects", "true");
  if (const auto* row = match("GET", segments).row; row == nullptr || !is_of_all_projects(request, *row))
    refuse(fault::invalid, '"' + collection + "\" is no collection of projects, such as images or storage-volumes");
  return get_from_rest(c, '/' + joined(segments, "/") +
                              "?all-projects=true&recursion=1&filter=" + percent_encoded(view(params.getFilter())))
      .then([c](nlohmann::json&& all) { return reply_json(c, dump_json(all)); });
}

kj::Promise<void> view_figures(const call_ptr& c) {
  constexpr size_t instances_max = 1000;
  instance_names names;
  for (auto one : c->params<bus::Bus::FiguresParams>().getInstances()) {
    auto key = split_key(view(one));
    if (key.name.empty() || one.size() > 400) refuse(fault::invalid, "An instance must be given as PROJECT/NAME");
    names.emplace(key.project, key.name);
  }
  if (names.size() > instances_max) refuse(fault::too_large, "More than 1,000 instances at once");
  auto measure = [&with = c->with(), head = c->at.head, names]() -> outcome<std::string> {
    return states_frame(with, head->who, names);
  };
  return on_blocking_thread(c->at, measure).then([c](std::string&& json) { return reply_json(c, json); });
}

kj::Promise<void> list_network_allocations(const call_ptr& c) {
  return reply_items_from_rest(c, "/1.0/network-allocations");
}

kj::Promise<void> list_image_catalog(const call_ptr& c) {
  std::string query;
  for (const std::string name : {"server", "protocol", "certificate"})
    query += '&' + name + '=' + percent_encoded(view(c->context.getParams().get(name).as<capnp::Text>()));
  return reply_items_from_rest(c, "/1.0/image-catalog", query);
}

} // namespace troupe::on_bus
