#include "gateway/views/file_events.hpp"

#include "actors/messaging/commit.hpp"
#include "actors/records/lifecycle_event.hpp"

namespace troupe {

void tell_instance_event(const services& with, const header& head, const std::string& instance, std::string_view action,
                         const std::string& below, const config_map& context) {
  batch what;
  what.events.push_back(
      lifecycle_event(head, "instance", instance, action, "/1.0/instances/" + instance + below, context));
  post(with.find(role::store), propose{what});
}

void tell_file_event(const services& with, const header& head, const std::string& instance, std::string_view action,
                     const std::string& path) {
  tell_instance_event(with, head, instance, action, "", {{"path", path}});
}

} // namespace troupe
