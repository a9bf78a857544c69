#pragma once

#include "actors/messaging/services.hpp"
#include "net/network_setup.hpp"

#include <mutex>

namespace troupe {

struct acl_hit;
/// `suppressed`: the hits since the last event that have none.
message<schema::Event> acl_hit_event(const network_id& id, const acl_hit& hit, const packet& it,
                                     uint64_t suppressed = 0);

/// Turns the packets that a network's ACLs log into events "network-acl-hit". Guests cause them, so their rate is
/// limited. Thread-safe.
class acl_hits {
public:
  acl_hits(const services& with, network_id id) : with_{with}, id_{std::move(id)} {}

  /// Starts to listen, unless it does. Returns the nflog group for the rules. Blocks briefly.
  outcome<uint16_t> open();
  /// For good.
  void close();

private:
  struct reader;
  const services& with_;
  network_id id_;
  std::mutex lock_;
  std::shared_ptr<reader> reader_;
  bool closed_ = false;
};

} // namespace troupe
