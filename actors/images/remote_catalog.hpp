#pragma once

#include "actors/operations/cancellable_work.hpp"
#include "backends/image/remote/image_catalog.hpp"
#include "messages/envelope.hpp"

namespace troupe {

/// Has the IMAGES actor ask a server what instances of this host can be made from; answered with an image_catalog,
/// whose aliases work in the header's project.
struct list_remote_images {
  std::shared_ptr<const header> head;
  image_place place;                  // without `what`
  std::shared_ptr<cancel_token> stop; // for who loses interest
};

/// For a fiber of the IMAGES actor.
outcome<image_catalog> list_catalog(const services& with, blocking_pool& threads, cancellable_work& work,
                                    const std::shared_ptr<list_cache>& lists, const list_remote_images& request);

} // namespace troupe
