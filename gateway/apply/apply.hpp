#pragma once

#include "actors/operations/operations.hpp"
#include "messages/apply.capnp.h"

namespace troupe {

class local_api;

/// A document to apply, an event to revert, a resource to delete by force, or else the name of a document.
struct change_source {
  std::shared_ptr<const header> head;
  std::optional<message<schema::ApplyPost>> document = {};
  std::string event = {};
  bool force = false;
  std::optional<std::string> name = {};
  std::optional<std::vector<std::string>> released = {}; // unset: its last apply is reverted
  std::optional<record_key> deleted = {};
  bool with_clients = false; // of a deleted project
};

struct begin_changes : change_source {
  using reply_type = operation_record;
};

struct previewed_changes {
  operation_record forecast;
  message<schema::ChangePlan> plan;
};
struct preview_changes : change_source {
  using reply_type = previewed_changes;
  static constexpr std::chrono::minutes patience{10}; // it may ask image servers
};

struct export_resources {
  using reply_type = std::string; // the document, as JSON
  std::shared_ptr<const header> head;
  bool all_projects = false, targets = false;
};

struct show_documents {
  using reply_type = std::vector<message<schema::Document>>;
  std::shared_ptr<const header> head;
  std::optional<std::string> name = {}; // only that one, with its drift
};

struct erase_value {
  using reply_type = message<schema::HistoryErasure>;
  std::shared_ptr<const header> head;
  std::string value;
  bool on_all_members = true;
  static constexpr std::chrono::minutes patience{10};
};

/// The APPLY actor. It plans applies and reverts, and performs their steps. Its work waits for other operations, so it
/// runs on fibers.
caf::behavior apply_actor(caf::event_based_actor* self, services& with, local_api& api);

} // namespace troupe
