#pragma once

#include "actors/storage/volume_download.hpp"
#include "runtime/blocking_pool.hpp"

namespace troupe {

/// The ISO images that the IMAGES actor fetches for custom volumes: from the servers that images may come from, by the
/// same ways and on the same threads.
class iso_downloads {
public:
  iso_downloads(services& with, caf::event_based_actor* self, blocking_pool& threads)
      : with_{with}, self_{self}, threads_{threads} {}

  /// Asks no server.
  outcome<std::shared_ptr<saga>> plan(const create_volume& request) const;
  /// The step "volume.download".
  void fetch(const step_act& act, const step_promise& promise);
  void interrupt(const std::string& operation);
  void stop(); // the actor ends: so do the calls

private:
  struct running {
    std::string volume; // its record's key
    std::shared_ptr<cancel_token> stop = std::make_shared<cancel_token>();
  };

  outcome<web_route> judge(const snapshot& records, const volume_download& download) const;
  void claim(const step_act& act, const std::shared_ptr<saga>& upload, const step_promise& promise);

  services& with_;
  caf::event_based_actor* self_;
  blocking_pool& threads_;
  std::map<std::string, running> running_; // by operation
};

} // namespace troupe
