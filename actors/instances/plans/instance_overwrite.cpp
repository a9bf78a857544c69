#include "actors/config/application.hpp"
#include "actors/instances/plans/instance_copy.hpp"
#include "actors/instances/plans/instance_receive.hpp"
#include "actors/storage/writable_disks.hpp"
#include "messages/try.hpp"

namespace troupe {
namespace {

// After a refresh, lxc gives the copy the devices of its request. The new snapshots have those of the original.
outcome<std::shared_ptr<saga>> plan_guarded_refresh(const instance_facts& me,
                                                    const envelope<schema::CreateInstance>& request) {
  auto plan = TRY(plan_refresh(me, request));
  const auto records = me.services.db.read();
  const auto post = request.body.view();
  const auto from = TRY(find_original(records, *request.head, post->getSource()));
  const auto project = post->getSource().getProject().size() > 0 ? text(post->getSource().getProject()) : me.project;
  const auto settings = expand(records, project, from.profiles, from.config, from.devices);
  for (const auto& [name, disk] : to_map(post->getDevices()))
    if (is_application(settings.config) && writes_to_data_of(records, settings, me.project, disk))
      return fail(fault::in_use, "The copy would write to the original's data on the disk \"" + name +
                                     "\"; give it another source, or use --device " + name + ",readonly=true");
  guard_original_data(*plan, records, settings);
  return plan;
}

} // namespace

outcome<std::shared_ptr<saga>> plan_overwrite(const instance_facts& me,
                                              const envelope<schema::CreateInstance>& request) {
  const bool is_migration = view(request.body.view()->getSource().getType()) == "migration";
  return is_migration ? plan_receive_again(me, request) : plan_guarded_refresh(me, request);
}

} // namespace troupe
