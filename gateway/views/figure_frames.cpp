#include "gateway/views/figure_frames.hpp"

#include "actors/records/location.hpp"
#include "gateway/cluster/cluster_door.hpp"
#include "gateway/http/http_server.hpp"
#include "gateway/views/instance_view.hpp"
#include "gateway/views/json_lists.hpp"
#include "gateway/views/metrics_text.hpp"
#include "messages/json_read.hpp"
#include "messages/rights.hpp"

#include <nlohmann/json.hpp>

namespace troupe {
namespace {

constexpr size_t wished_instances_max = 200, wished_name_max = 200, wish_bytes_max = 128 << 10;
// A longer queue closes the socket; the rest is left to the states.
constexpr size_t metrics_frame_max = http_limits{}.websocket_queue_bytes / 4 * 3;

// ---- reading a wish

outcome<void> check_wished_fields(const nlohmann::json& object, const std::string& what,
                                  const std::set<std::string_view>& known) {
  if (!object.is_object()) return fail(fault::invalid, what + " must be a JSON object");
  for (auto& [key, value] : object.items())
    if (!known.contains(key)) return fail(fault::invalid, what + " has no field \"" + key + '"');
  return {};
}

/// Empty: it is not given.
outcome<std::string> wished_name(const nlohmann::json& object, const std::string& field) {
  auto at = object.find(field);
  if (at == object.end() || at->is_null()) return std::string{};
  auto* name = at->get_ptr<const std::string*>();
  if (!name || name->size() > wished_name_max || name->find('/') != name->npos)
    return fail(fault::invalid, '"' + field + "\" must be a name");
  return *name;
}

outcome<instance_names::value_type> wished_instance(const nlohmann::json& one) {
  if (auto good = check_wished_fields(one, "An instance", {"project", "name"}); !good)
    return tl::unexpected{good.error()};
  auto project = wished_name(one, "project"), name = wished_name(one, "name");
  if (!project || !name) return tl::unexpected{project ? name.error() : project.error()};
  if (name->empty()) return fail(fault::invalid, "An instance needs a \"name\"");
  return std::pair{project->empty() ? "default" : *project, *name};
}

outcome<instance_names> wished_instances(const nlohmann::json& list) {
  instance_names out;
  if (list.is_null()) return out;
  if (!list.is_array()) return fail(fault::invalid, "\"instances\" must be a list");
  if (list.size() > wished_instances_max)
    return fail(fault::too_large, "A request can name at most " + std::to_string(wished_instances_max) + " instances");
  for (auto& each : list) {
    auto one = wished_instance(each);
    if (!one) return tl::unexpected{one.error()};
    out.insert(std::move(*one));
  }
  return out;
}

outcome<std::optional<std::string>> wished_metrics(const nlohmann::json& metrics) {
  if (metrics.is_null()) return std::nullopt;
  if (auto good = check_wished_fields(metrics, "\"metrics\"", {"project"}); !good) return tl::unexpected{good.error()};
  return wished_name(metrics, "project");
}

// ---- writing frames

/// Without its closing brace.
std::string timed_frame(std::string_view type) {
  constexpr int64_t millisecond_ns = 1'000'000;
  return R"({"type":")" + std::string{type} + R"(","time":)" + std::to_string(now_ns() / millisecond_ns);
}

template <class Use>
void each_seen_instance(const snapshot& records, const principal& who, const instance_names& instances, Use use) {
  for (auto& [project, name] : instances) {
    if (!who.may("can_view", {"instance", project, name})) continue;
    if (auto spec = load<schema::InstanceSpec>(records, table::instances, in_project(project, name))) spec->read(use);
  }
}

/// The other members on which any of these runs.
std::set<member_id> members_running(const snapshot& records, const principal& who, const instance_names& instances) {
  std::set<member_id> out;
  if (!is_clustered(records)) return out;
  member_lookup members{records};
  each_seen_instance(records, who, instances, [&](schema::InstanceSpec::Reader spec) {
    auto location = view(spec.getLocation());
    if (!members.is_here(location) && members.status_of(spec).read([](auto s) { return s.getLeader() > 0; }))
      out.insert(member_at(location));
  });
  return out;
}

} // namespace

outcome<figure_wish> read_figure_wish(std::string_view text) {
  if (text.size() > wish_bytes_max)
    return fail(fault::too_large, "A request can be at most " + std::to_string(wish_bytes_max) + " bytes");
  auto said = parse_json_text(text);
  if (!said) return tl::unexpected{said.error()};
  if (auto good = check_wished_fields(*said, "A request", {"instances", "metrics"}); !good)
    return tl::unexpected{good.error()};
  auto instances = wished_instances((*said)["instances"]);
  auto metrics = wished_metrics((*said)["metrics"]);
  if (!instances || !metrics) return tl::unexpected{instances ? metrics.error() : instances.error()};
  return figure_wish{std::move(*instances), std::move(*metrics)};
}

std::string states_frame(services& with, const principal& who, const instance_names& instances) {
  auto members = members_running(with.db.read(), who, instances);
  auto others = members.empty() ? measured_elsewhere{} : cluster_door::of(with)->measures().of(members);
  auto records = with.db.read();
  expander expand{records};
  json_list states;
  each_seen_instance(records, who, instances, [&](schema::InstanceSpec::Reader spec) {
    auto& out = states.next() += R"({"project":)";
    write_json_string(out, view(spec.getProject()));
    write_json_name(out, "name");
    write_json_string(out, view(spec.getName()));
    write_state(out, with, expand, spec, expand.members().status_of(spec), others);
    out += '}';
  });
  return timed_frame("states") + R"(,"states":)" + std::move(states).take() + '}';
}

outcome<std::string> metrics_frame(services& with, const principal& who, const std::string& project) {
  auto measured = metrics_text(with, who, project);
  if (!measured) return measured;
  auto out = timed_frame("metrics");
  write_json_name(out, "text");
  write_json_string(out, *measured);
  if (out.size() > metrics_frame_max)
    return fail(fault::too_large, "These metrics are too many for one frame; GET /1.0/metrics has them");
  return std::move(out) + '}';
}

std::string beat_frame() { return timed_frame("beat") + '}'; }

std::string refusal_frame(const error& why) {
  std::string out = R"({"type":"error","error":)";
  write_json_string(out, why.message);
  return out + R"(,"error_code":)" + std::to_string(to_http(why.code)) + '}';
}

} // namespace troupe
