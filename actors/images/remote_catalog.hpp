#pragma once

#include "actors/messaging/promise.hpp"
#include "actors/messaging/services.hpp"
#include "backends/image/remote/image_catalog.hpp"
#include "messages/envelope.hpp"

#include <set>

namespace troupe {

/// Has the IMAGES actor ask a server what instances of this host can be made from; answered with an image_catalog,
/// whose aliases work in the header's project.
struct list_remote_images {
  std::shared_ptr<const header> head;
  image_place place;                  // without `what`
  std::shared_ptr<cancel_token> stop; // for who loses interest
};

/// The catalogs that the IMAGES actor waits for.
class remote_catalogs {
public:
  remote_catalogs(services& with, caf::event_based_actor* self, blocking_pool& threads,
                  std::shared_ptr<list_cache> lists)
      : with_{with}, self_{self}, threads_{threads}, lists_{std::move(lists)} {}

  answers<image_catalog> list(const list_remote_images& request);
  void stop(); // the actor ends: so do the calls

private:
  services& with_;
  caf::event_based_actor* self_;
  blocking_pool& threads_;
  std::shared_ptr<list_cache> lists_;
  std::set<std::shared_ptr<cancel_token>> asking_;
};

} // namespace troupe
