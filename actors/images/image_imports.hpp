#pragma once

#include "actors/images/image_publish.hpp"
#include "actors/images/images.hpp"
#include "actors/operations/cancellable_work.hpp"

namespace troupe {

outcome<std::shared_ptr<saga>> plan_image_import(const services& with, const import_image& request);
outcome<std::shared_ptr<saga>> plan_image_publication(services& with, const publish_image& request);

/// Stores and removes the files of images. They exist before their record does, so this keeps the removal of unused
/// files away from a running import. Part of the IMAGES actor.
class image_file_steps {
public:
  image_file_steps(services& with, blocking_pool& threads, cancellable_work& work)
      : with_{with}, threads_{threads}, work_{work} {}

  // These run on fibers.

  /// The step "image.store".
  outcome<step_done> store(const step_act& act);
  outcome<void> undo_store(const std::string& operation);
  /// Removes the files of those images that no project has. Until it returns, they cannot be imported again.
  outcome<void> remove_unused(std::vector<std::string> fingerprints);

  /// The operation has ended: its image has a record now, or no files.
  void release(const std::string& operation) { in_use_.erase(operation); }

private:
  bool is_in_use(std::string_view fingerprint) const;
  outcome<void> check_new_image(const import_image& request, const image_facts& facts) const;

  services& with_;
  blocking_pool& threads_;
  cancellable_work& work_;
  std::map<std::string, std::string> in_use_; // fingerprints, by their operation or removal
};

} // namespace troupe
