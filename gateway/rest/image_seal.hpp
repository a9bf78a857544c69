#pragma once

#include "gateway/http/http_server.hpp"
#include "messages/envelope.hpp"

#include <optional>
#include <string>
#include <string_view>

namespace troupe {

/// Another server takes an image that is not public with a secret that somebody got for it here. The secret allows
/// one download of this image of this project, within ten minutes. A key of this process seals it, so no other member
/// and no later daemon accepts it.
std::string make_image_secret(std::string_view project, std::string_view fingerprint);
/// The project that a valid secret was issued in. lxc omits the project from the source of an instance.
std::optional<std::string> project_of_secret(std::string_view secret, std::string_view fingerprint);
/// `secret`: as the request has it; `fingerprint`: the whole one.
bool opens_image(std::string_view secret, std::string_view project, std::string_view fingerprint);

enum class image_access : uint8_t { description, download };
/// Uses the secret, if it opens the image for that purpose. The download spends it. The description is readable for
/// five seconds from its first reading, as in LXD. Thread-safe.
bool use_image_secret(std::string_view secret, std::string_view project, std::string_view fingerprint,
                      image_access wanted);

/// Another server may send one image, with a secret that somebody got for it here; the operation tells what he wants of
/// it. Good for a day, as large images take their time, and as long as this process lives.
std::string make_push_secret(std::string_view project, std::string_view operation);
/// That operation, if the request sends the image, or asks what became of it; empty: it is somebody like others.
std::string pushed_by(const http_request& request);
/// Spends the secret of such an upload; false if another upload has spent it. Thread-safe.
bool spend_push_secret(std::string_view secret);
/// Who comes with such a secret may do that, and nothing else.
void welcome_pusher(principal& who, const http_request& request);

} // namespace troupe
