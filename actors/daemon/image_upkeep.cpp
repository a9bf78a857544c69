#include "actors/daemon/image_upkeep.hpp"

#include "actors/config/inherited_setting.hpp"
#include "actors/daemon/scheduler.hpp"
#include "actors/images/image_copy.hpp"
#include "actors/records/image_holders.hpp"

#include <algorithm>

namespace troupe {
namespace {

constexpr int64_t hour = 3600, day = 24 * hour;

struct image_times {
  std::optional<int64_t> expires, updates;
};

// Its last use is none of its record: that of an image that nobody has used yet is when it came.
int64_t last_needed(const snapshot& records, std::string_view project, schema::ImageSpec::Reader image) {
  return std::max(image.getUploadedAt(), image_last_used(records, project, view(image.getFingerprint()))) / second_ns;
}

int64_t last_looked_for(const snapshot& records, schema::ImageSpec::Reader image) {
  auto answer = answer_at(records, answer_key(place_of(image)));
  auto when = answer ? answer->read([](auto i) { return i.getAnsweredAt(); }) : image.getUploadedAt();
  return when / second_ns;
}

image_times moments_of(const snapshot& records, std::string_view project, std::string_view fingerprint) {
  image_times out;
  auto record = load<schema::ImageSpec>(records, table::images, in_project(project, fingerprint));
  if (record)
    record->read([&](schema::ImageSpec::Reader image) {
      auto days = inherited_number(records, project, "images.remote_cache_expiry");
      auto hours = inherited_number(records, project, "images.auto_update_interval");
      // In a cluster the members take turns: the first one does it, and the next finds it done.
      auto turn = static_cast<int64_t>(own_rank_for_image(records, fingerprint)) * hour;
      if (image.getCached() && days > 0) out.expires = last_needed(records, project, image) + days * day + turn;
      if (image.getAutoUpdate() && image.hasUpdateSource() && hours > 0)
        out.updates = last_looked_for(records, image) + hours * hour + turn;
    });
  return out;
}

} // namespace

std::optional<int64_t> next_moment_of_image(const snapshot& records, std::string_view project,
                                            std::string_view fingerprint) {
  auto [expires, updates] = moments_of(records, project, fingerprint);
  return expires && updates ? std::min(*expires, *updates) : expires ? expires : updates;
}

letter due_for_image(const snapshot& records, std::string_view project, std::string_view fingerprint) {
  auto [expires, updates] = moments_of(records, project, fingerprint);
  auto is_due = [now = now_seconds()](const std::optional<int64_t>& when) { return when && *when <= now; };
  if (is_due(expires)) return delete_image{head_in(project), std::string{fingerprint}};
  if (is_due(updates)) return refresh_image{head_in(project), std::string{fingerprint}};
  return {};
}

} // namespace troupe
