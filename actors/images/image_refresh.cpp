#include "actors/images/image_change.hpp"
#include "actors/images/image_copy.hpp"

namespace troupe {
namespace {

using image_record = message<schema::ImageSpec>;

// What its users have decided about the old one holds for the new one.
image_record successor(const image_record& next, const image_record& before) {
  return before.read([&](schema::ImageSpec::Reader old) {
    return changed(next, [&](schema::ImageSpec::Builder image) {
      image.setPublic(old.getPublic() || image.getPublic());
      image.setAutoUpdate(old.getAutoUpdate() || image.getAutoUpdate());
      image.setCached(old.getCached() && image.getCached());
      image.setProfiles(old.getProfiles());
    });
  });
}

outcome<batch> replace(const snapshot& now, const std::string& project, const std::string& old,
                       const std::string& next) {
  auto before = load<schema::ImageSpec>(now, table::images, in_project(project, old));
  auto after = load<schema::ImageSpec>(now, table::images, in_project(project, next));
  if (!before || !after) return fail(fault::not_found, "The image was deleted while it was refreshed");
  batch out;
  remove_image(out, now, project, old, next);
  out.conditions.push_back(unchanged(now, table::images, in_project(project, next)));
  out.writes.push_back(put(table::images, in_project(project, next), successor(*after, *before)));
  if (auto used = image_last_used(now, project, old)) out.writes.push_back(image_used(now, project, next, used));
  for (auto& alias : aliases_of(now, project, old)) {
    out.conditions.push_back(unchanged(now, table::aliases, alias));
    out.writes.push_back(put(table::aliases, alias,
                             changed(*load<schema::ImageAliasEntry>(now, table::aliases, alias),
                                     [&](schema::ImageAliasEntry::Builder entry) { entry.setTarget(next); })));
  }
  return out;
}

} // namespace

outcome<find_remote_image> question_of(const snapshot& records, const refresh_image& request) {
  auto& project = request.head->project;
  auto fingerprint = full_fingerprint(records, project, request.fingerprint);
  if (!fingerprint) return tl::unexpected{fingerprint.error()};
  auto image = load<schema::ImageSpec>(records, table::images, in_project(project, *fingerprint));
  return image->read([&](schema::ImageSpec::Reader i) -> outcome<find_remote_image> {
    if (!i.hasUpdateSource()) return fail(fault::invalid, "The image has no source server, so it cannot be refreshed");
    find_remote_image out{in_project_asked(request.head, request.asked), place_of(i)};
    out.anew = true;
    out.trusted = i.getUpdateSource().getTrusted();
    return out;
  });
}

outcome<std::shared_ptr<saga>> plan_refresh(const services& with, const refresh_image& request,
                                            const image_place& place) {
  auto records = with.db.read();
  auto& project = request.head->project;
  auto old = full_fingerprint(records, project, request.fingerprint);
  if (!old) return tl::unexpected{old.error()};
  auto answer = answer_key(place);
  auto found = answer_at(records, answer);
  if (!found) return fail(fault::busy, "The image server's answer is no longer cached; try again");
  auto next = found->read([](auto i) { return text(i.getSpec().getFingerprint()); });
  auto plan = image_saga(in_project_asked(request.head, request.asked), "image.refresh", "Refreshing image", *old);
  plan->resources = {{"images", {url_of_in("images", project, next)}}};
  plan->metadata = next == *old ? R"({"refreshed":false})" : R"({"refreshed":true})";
  if (next == *old) return plan;
  if (auto step = fetch_step(records, project, answer)) plan->before.push_back(std::move(*step));
  plan->may_cancel = !plan->before.empty();
  plan->admit = [project, old = *old, next](const snapshot& now) { return replace(now, project, old, next); };
  plan->commit.events.push_back(lifecycle_event(*request.head, "image", next, "image-refreshed", image_url(next)));
  plan->after = steps_after_removal(records, *old);
  return plan;
}

} // namespace troupe
