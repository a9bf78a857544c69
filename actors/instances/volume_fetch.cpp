#include "actors/instances/volume_fetch.hpp"

#include "actors/config/volume_content.hpp"
#include "actors/messaging/member_requests.hpp"

namespace troupe {
namespace {

template <class Request>
volumes_by_key elsewhere_for(const snapshot& records, const header& head, const std::string& instance, Request body,
                             const std::vector<std::string>& profiles) {
  if (head.plan || !is_clustered(records)) return {};
  auto devices = expand(records, head.project, profiles, {}, to_map(body.getDevices())).devices;
  std::erase_if(devices, [&](auto& device) {
    return !is_custom_disk(device.second) || own_volume(records, volume_key_of(records, head.project, device.second)) ||
           !check_seen_volumes(head.who, head.project, {}, {device});
  });
  return following_volumes(records, head.project, instance, devices);
}

} // namespace

volumes_by_key volumes_to_fetch(const snapshot& records, const envelope<schema::CreateInstance>& request) {
  return request.body.read([&](schema::CreateInstance::Reader post) {
    auto profiles = post.hasProfiles() ? to_vector(post.getProfiles()) : std::vector<std::string>{"default"};
    return elsewhere_for(records, *request.head, "", post, profiles);
  });
}

volumes_by_key volumes_to_fetch(const snapshot& records, const envelope<schema::UpdateInstance>& request,
                                const std::string& instance) {
  if (!own_instance(records, in_project(request.head->project, instance))) return {};
  return request.body.read([&](schema::UpdateInstance::Reader put) {
    return elsewhere_for(records, *request.head, instance, put, to_vector(put.getProfiles()));
  });
}

void fetch_volumes(caf::event_based_actor* self, services& with, const header& asked, volumes_by_key volumes,
                   const std::function<void(const outcome<void>&)>& then) {
  if (volumes.empty()) return then({});
  auto record = std::move(volumes.extract(volumes.begin()).mapped());
  auto where = place_of(record);
  auto records = with.db.read();
  auto from = shown_location(records, location_of_member(member_of(record)));
  auto head = std::make_shared<header>(header{asked.who, where.project});
  head->who.level = trust::full; // the client does not choose the member, so it needs no permission to
  auto moved = [=, &with](const outcome<member_reply>& done) {
    if (!done)
      return then(fail(done.error().code, "Storage volume \"" + where.name +
                                              "\" cannot move here from cluster member \"" + from +
                                              "\": " + done.error().message));
    fetch_volumes(self, with, *head, volumes, then);
  };
  auto begun = [=, &with](const outcome<member_reply>& move) {
    move ? call_member(self, with, member_of(record), await_request(operation_in(*move)), moved) : moved(move);
  };
  auto request = request_about(head, where.name, [&](request_builder ask) {
    ask.setPool(where.pool);
    auto move = ask.initMoveVolume();
    move.setFrom(from);
    move.setTo(own_name(records, {}));
  });
  call_member(self, with, member_of(record), request, begun);
}

} // namespace troupe
