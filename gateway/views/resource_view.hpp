#pragma once

#include "actors/resources/hooks.hpp"

namespace troupe {

/// Shows the resources of one kind to one client. The read view must outlive it.
class resource_printer {
public:
  resource_printer(const services& with, const snapshot& records, const principal& who, const resource_kind& kind)
      : with_{with}, records_{records}, who_{who}, kind_{kind} {}

  std::string json(const resource_id& id, std::string_view record, bool with_state = false);
  /// Fills in the kind's view on the bus.
  void fill_view(capnp::DynamicStruct::Builder out, const resource_id& id, std::string_view record);

private:
  std::vector<std::string> users_of(const resource_id& id);

  const services& with_;
  const snapshot& records_;
  const principal& who_;
  const resource_kind& kind_;
  user_lookup users_; // created at its first use
};

/// GET /1.0/metadata/resources: what a client needs to know to manage a kind that it has no code for.
std::string resource_metadata_json();

} // namespace troupe
