#include "actors/instances/volume_fetch.hpp"

#include "actors/config/volume_content.hpp"
#include "actors/messaging/member_requests.hpp"
#include "messages/try.hpp"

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

outcome<void> fetch_volume(services& with, const principal& caller, const volume_record& record) {
  const auto place = place_of(record);
  const auto owner = member_of(record);
  const auto owner_name = shown_location(with.db.read(), location_of_member(owner));
  auto head = std::make_shared<header>(header{caller, place.project});
  head->who.level = trust::full; // the client does not choose the member, so it needs no permission to
  const auto request = request_about(head, place.name, [&](request_builder ask) {
    ask.setPool(place.pool);
    auto move = ask.initMoveVolume();
    move.setFrom(owner_name);
    move.setTo(own_name(with.db.read(), {}));
  });
  const auto moved = call_member_and_wait(with, owner, request).and_then([&](const member_reply& begun) {
    return call_member_and_wait(with, owner, await_request(operation_in(begun)));
  });
  if (moved) return {};
  return fail(moved.error().code, "Storage volume \"" + place.name + "\" cannot move here from cluster member \"" +
                                      owner_name + "\": " + moved.error().message);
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

outcome<void> fetch_volumes(services& with, const principal& caller, const volumes_by_key& volumes) {
  for (const auto& [key, record] : volumes) TRY(fetch_volume(with, caller, record));
  return {};
}

} // namespace troupe
