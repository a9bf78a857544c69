#pragma once

#include "actors/images/images.hpp"

namespace troupe {

/// What the IMAGES actor imports for a step "image.fetch": the image of that answer, downloaded. `tell` hears how far
/// it is, on any thread, a few times a second.
outcome<import_image> download_of(services& with, const step_act& wanted, const std::string& credentials,
                                  std::function<void(const operation_progress&)> tell);

/// How far a transfer that begins now is, as LXD's clients show it: "45% of 380.2MB (12.3MB/s, 17s left)".
std::function<operation_progress(uint64_t done, uint64_t total)> told_transfer();
/// Bytes come in small pieces, and each telling is a message for every operation that waits: a few times a second.
progress_sink now_and_then(progress_sink tell);
/// Reports a transfer that begins now as the progress of that operation.
progress_sink report_transfer(const services& with, const std::string& operation);

} // namespace troupe
