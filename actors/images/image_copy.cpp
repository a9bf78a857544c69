#include "actors/images/image_copy.hpp"

#include "actors/images/image_change.hpp"
#include "actors/projects/instance_admission.hpp"
#include "actors/records/image_records.hpp"
#include "actors/records/names.hpp"
#include "messages/json_text.hpp"
#include "messages/rights.hpp"

#include <nlohmann/json.hpp>

namespace troupe {
namespace {

outcome<void> check_copy(const snapshot& records, const copy_image& request) {
  if (request.place.what.name.empty() && request.place.protocol != "direct")
    return fail(fault::invalid, "The image must be given by alias or fingerprint");
  if (request.auto_update && (!request.place.secret.empty() || !request.place.credentials.empty()))
    return fail(fault::invalid, "An image that is not public on its server cannot be updated automatically");
  if (auto good = check_text("filename", request.filename); !good) return good;
  for (auto& [key, value] : request.properties)
    if (auto good = check_text("properties." + key, value); !good) return good;
  if (auto good = check_profiles(records, find_project(records, request.asked), request.profiles); !good) return good;
  return check_new_aliases(records, request.head->project, request.aliases);
}

// What was fetched for an instance belongs to nobody yet. An image that somebody keeps is changed by who may do that.
bool may_change(const copy_image& request, const std::string& fingerprint, schema::ImageSpec::Reader image) {
  return image.getCached() || request.head->who.may("can_edit", {"image", request.head->project, fingerprint});
}

void take_wishes(schema::ImageSpec::Builder image, const copy_image& request, schema::ImageSource::Reader source,
                 bool with_profiles) {
  auto properties = to_map(image.asReader().getProperties());
  for (auto& [key, value] : request.properties) properties.insert_or_assign(key, value);
  fill(image.initProperties(static_cast<unsigned>(properties.size())), properties);
  if (with_profiles && !request.profiles.empty())
    fill(image.initProfiles(static_cast<unsigned>(request.profiles.size())), request.profiles);
  if (!request.filename.empty()) image.setFilename(request.filename);
  if (request.expires_at > 0) image.setExpiresAt(request.expires_at);
  image.setCached(false);
  image.setPublic(image.getPublic() || request.is_public);
  image.setAutoUpdate(request.auto_update);
  image.setUpdateSource(source);
}

// The image is here by now, be it since a moment or for long.
outcome<batch> adopt(const snapshot& now, const copy_image& request, const found_image& found) {
  auto fingerprint = found.read([](auto i) { return text(i.getSpec().getFingerprint()); });
  auto key = in_project(request.head->project, fingerprint);
  auto record = load<schema::ImageSpec>(now, table::images, key);
  if (!record) return fail(fault::not_found, "The image was deleted right after it was downloaded");
  batch out;
  out.conditions.push_back(unchanged(now, table::images, key));
  bool apart = has_own_image_profiles(now, request.asked);
  if (apart && !request.profiles.empty())
    out.writes.push_back(put_image_profiles(request.asked, fingerprint, request.profiles));
  if (record->read([&](auto image) { return may_change(request, fingerprint, image); }))
    found.read([&](schema::FoundImage::Reader i) {
      out.writes.push_back(put(table::images, key, changed(*record, [&](schema::ImageSpec::Builder image) {
                                 take_wishes(image, request, i.getSpec().getUpdateSource(), !apart);
                               })));
    });
  add_aliases(out, request.head->project, fingerprint, request.aliases);
  return out;
}

} // namespace

copy_image copy_of(const snapshot& records, schema::ImagesPost::Reader post, std::shared_ptr<const header> head,
                   std::string asked) {
  copy_image out{std::move(head), std::move(asked)};
  out.place = place_of(records, out.asked, post.getSource());
  out.is_public = post.getPublic();
  out.auto_update = post.getAutoUpdate();
  out.expires_at = post.getExpiresAt();
  out.filename = text(post.getFilename());
  out.properties = to_map(post.getProperties());
  out.profiles = to_vector(post.getProfiles());
  for (auto alias : post.getAliases()) out.aliases.push_back({text(alias.getName()), text(alias.getDescription())});
  return out;
}

find_remote_image question_of(const copy_image& request) {
  return {in_project_asked(request.head, request.asked), request.place, request.place.protocol == "oci"};
}

outcome<std::shared_ptr<saga>> plan_copy(const services& with, const copy_image& request) {
  auto records = with.db.read();
  if (auto good = check_copy(records, request); !good) return tl::unexpected{good.error()};
  auto& project = request.head->project;
  auto answer = answer_key(request.place);
  auto found = answer_at(records, answer);
  if (!found) return fail(fault::busy, "The image server's answer is no longer cached; try again");
  auto [fingerprint, size] = found->read([](auto i) {
    return std::pair{text(i.getSpec().getFingerprint()), std::to_string(i.getSpec().getSize())};
  });
  auto plan = image_saga(in_project_asked(request.head, request.asked), "image.copy", "Copying image", fingerprint);
  plan->resources = {{"images", {url_of_in("images", project, fingerprint)}}};
  plan->metadata = dump_json(nlohmann::json{{"fingerprint", fingerprint}, {"size", size}});
  if (auto step = fetch_step(records, project, answer)) plan->before.push_back(std::move(*step));
  plan->may_cancel = !plan->before.empty();
  plan->admit = [request, found = *found](const snapshot& now) { return adopt(now, request, found); };
  plan->commit.events.push_back(
      lifecycle_event(*request.head, "image", fingerprint, "image-updated", image_url(fingerprint)));
  return plan;
}

} // namespace troupe
