#pragma once

#include "actors/images/remote_images.hpp"
#include "actors/operations/saga.hpp"
#include "actors/records/records.hpp"
#include "messages/error.hpp"

namespace troupe {

/// The image an instance is made from.
struct chosen_image {
  std::string fingerprint;
  config_map properties;             // as the instance's config has them: "image.os"
  std::vector<std::string> profiles; // of an instance that names none
  std::optional<saga_step> fetch; // comes before the step that makes the volume: the image is at another server still
  std::string architecture = {};
};

/// That an alias, a fingerprint or the unique beginning of one stands for, in the images of `project`; for such
/// instances that this host can run. One of another server is known once that was asked (find_remote_image).
outcome<chosen_image> choose_image(const snapshot& records, const std::string& project,
                                   schema::InstanceSource::Reader source, schema::InstanceType type,
                                   bool emulated = false);

/// The question that has to be answered before `choose_image` knows the image; nothing: it is one of ours.
std::optional<find_remote_image> question_about(const snapshot& records, const std::shared_ptr<const header>& head,
                                                schema::InstanceSource::Reader source, schema::InstanceType type);

/// The step that makes an instance's volume from an image, or an empty one where `fingerprint` is empty.
saga_step make_volume_step(schema::InstanceType type, const std::string& pool, const std::string& volume,
                           const std::string& fingerprint, const std::string& size);

/// As images and instances name it.
std::string host_architecture();

/// The canonical name of the architecture, or fault::invalid if this host cannot run such an instance.
/// `emulated`: the instance has boot.emulation=true.
outcome<std::string> runnable_architecture(std::string_view name, schema::InstanceType type, bool emulated = false);
inline bool is_emulated(const config_map& config) { return is_true(get(config, "boot.emulation")); }

/// The architecture of a new instance: that of its image or its original, else the requested one, else the host's.
/// The caller has checked that the client may read the original.
outcome<std::string> choose_architecture(const snapshot& records, const std::string& project,
                                         schema::CreateInstance::Reader post, schema::InstanceType type,
                                         const chosen_image& image, bool emulated);

} // namespace troupe
