#pragma once

#include "actors/images/images.hpp"

namespace troupe {

// Changes of images that are here. Each plan is judged on what the database says now.

outcome<std::shared_ptr<saga>> plan_delete(const services& with, const delete_image& request);
outcome<std::shared_ptr<saga>> plan_update(const services& with, const update_image& request);
outcome<std::shared_ptr<saga>> plan_alias(const services& with, const change_alias& request);

std::string image_url(const std::string& fingerprint);
/// A saga about the image `entity`, with nothing to do yet.
std::shared_ptr<saga> image_saga(std::shared_ptr<const header> head, std::string kind, std::string description,
                                 const std::string& entity);

/// The record of an image goes, and with the last of them what pools have unpacked; its aliases do not.
/// `successor` takes over the profile lists that other projects have for it.
void remove_image(batch& into, const snapshot& records, const std::string& project, const std::string& fingerprint,
                  const std::string& successor = {});
/// What is left to do then, if no other project has the image.
std::vector<saga_step> steps_after_removal(const snapshot& records, const std::string& fingerprint);
/// Keys of the aliases that name it.
std::vector<std::string> aliases_of(const snapshot& records, const std::string& project, std::string_view fingerprint);

/// Aliases that an image brings along: they may be there, and are not yet.
outcome<void> check_new_aliases(const snapshot& records, std::string_view project,
                                const std::vector<image_alias>& aliases);
void add_aliases(batch& into, std::string_view project, const std::string& fingerprint,
                 const std::vector<image_alias>& aliases);

} // namespace troupe
