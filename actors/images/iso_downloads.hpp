#pragma once

#include "actors/operations/cancellable_work.hpp"
#include "actors/storage/volume_download.hpp"

#include <set>

namespace troupe {

/// The ISO images that the IMAGES actor fetches for custom volumes: from the servers that images may come from, by the
/// same ways and on the same threads.
class iso_downloads {
public:
  iso_downloads(caf::event_based_actor* self, services& with, blocking_pool& threads, cancellable_work& work)
      : self_{self}, with_{with}, threads_{threads}, work_{work} {}

  /// Asks no server.
  outcome<std::shared_ptr<saga>> plan(const create_volume& request) const;
  /// For a fiber: the step "volume.download".
  outcome<step_done> fetch(const step_act& act);

private:
  outcome<web_route> route_for(const snapshot& records, const volume_download& download) const;
  outcome<step_done> continue_as_upload(const step_act& act, const volume_download& download, const saga& upload);

  caf::event_based_actor* self_;
  services& with_;
  blocking_pool& threads_;
  cancellable_work& work_;
  std::set<std::string> downloading_; // keys of volumes
};

} // namespace troupe
