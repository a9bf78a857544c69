#include "cli/base/interrupt.hpp"
#include "cli/cluster/confirm.hpp"
#include "cli/cluster/kinds.hpp"
#include "cli/cluster/runs.hpp"
#include "cli/remote/chosen_server.hpp"
#include "cli/resources/verbs.hpp"
#include "cli/tasks/task.hpp"

namespace troupe {
namespace {

constexpr const char* about_force =
    "A member that is removed by force is excluded permanently. The cluster forgets its instances and volumes,\n"
    "and does not stop those that still run there.\n";

outcome<void> change_member_state(const resource& member, const std::string& doing, const nlohmann::json& body) {
  interrupt stop;
  return do_task(member.on, stop, doing + " " + member.name, "POST", member.path + "/state", body).map([](auto&&) {});
}

} // namespace

outcome<void> run_cluster_list(const invocation& call) {
  auto cluster = get_there(call, "/1.0/cluster");
  if (!cluster) return tl::unexpected{cluster.error()};
  if (cluster->value("enabled", false)) return list_resources<member_kind>(call);
  return fail(fault::wrong_state, "The server is not in a cluster: `troupe cluster enable NAME` creates one");
}

outcome<void> show_member_state(const resource& member, const invocation& call) {
  auto state = member;
  state.path += "/state";
  return show_resource(state, call);
}

outcome<void> rename_member(const resource& member, const invocation& call) {
  return request_change(member, "POST", {{"server_name", call.text("NEW-NAME")}});
}

outcome<void> remove_member(const resource& member, const invocation& call) {
  if (!call.flag("--force")) return delete_resource(member, call);
  if (auto known = read_resource(member); !known) return tl::unexpected{known.error()};
  if (auto agreed = confirm(call, about_force + ("Remove " + member.name + " by force?")); !agreed) return agreed;
  return member.on.at.change("DELETE", member.url("force=1"), nullptr).map([](auto&&) {});
}

outcome<void> evacuate_member(const resource& member, const invocation& call) {
  return change_member_state(member, "Evacuating", {{"action", "evacuate"}, {"mode", call.text("--action")}});
}

outcome<void> restore_member(const resource& member, const invocation&) {
  return change_member_state(member, "Restoring", {{"action", "restore"}});
}

} // namespace troupe
