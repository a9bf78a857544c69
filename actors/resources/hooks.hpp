#pragma once

#include "actors/operations/saga.hpp"
#include "actors/records/expander.hpp"
#include "actors/records/project_homes.hpp"
#include "actors/resources/resource_id.hpp"
#include "actors/resources/resources.hpp"
#include "messages/config_key.hpp"
#include "messages/try.hpp"

#include <capnp/dynamic.h>

namespace troupe {

/// A change while it is planned. The readers and the builder are valid only until the hook returns.
struct resource_change {
  const services& with;
  const snapshot& records;
  const change_resource& request;
  resource_id id, new_id;              // they differ in a rename
  capnp::DynamicStruct::Reader body;   // the Post or Put; empty in a rename or delete
  capnp::DynamicStruct::Reader before; // the Spec; empty in a create
  capnp::DynamicStruct::Builder after; // the Spec with the request merged in
  saga& plan;
  config_map event_context = {};
  std::optional<std::string> event_project = {}; // instead of the operation's

  bool is(change_verb verb) const { return request->getVerb() == verb; }
  bool creates() const { return is(change_verb::CREATE); }
  bool updates() const { return is(change_verb::UPDATE) || is(change_verb::PATCH); }
  const principal& who() const { return request.head->who; }
  const std::string& name() const { return id.names.back(); }
  const std::string& new_name() const { return new_id.names.back(); }
  /// Whether the request sets the field with this JSON name. A PATCH may leave it out.
  bool sets(std::string_view field) const;
  /// The keys that the request names, including those that it unsets.
  config_map given_config() const;
  /// `after`, in the form in which it is stored.
  std::string stored() const;
};

/// A resource while it is shown to a client.
struct resource_view {
  const services& with;
  const snapshot& records;
  const principal& who;
  const resource_id& id;
  capnp::DynamicStruct::Reader spec;
  bool with_state = false; // recursion=2
};

/// The records that one record names.
struct references {
  std::set<record_key> needs; // must exist when it is written
  std::set<record_key> holds; // cannot be deleted or renamed while it exists

  void both(table where, const std::string& key) {
    needs.emplace(where, key);
    holds.emplace(where, key);
  }
};
using reference_reader = references (*)(expander& expand, std::string_view key, std::string_view bytes);
/// The URLs of the resources that use the one with this key. It may be asked for many keys of one read view.
using user_lookup = std::function<std::vector<std::string>(const std::string& key)>;

/// What is special about one kind. `TYPE_hooks.cpp` defines `resource_hooks TYPE_hooks()`. All functions are optional.
struct resource_hooks {
  capnp::StructSchema spec, post, put;   // fields of the same name are copied from a Post or Put to the Spec
  std::string_view example;              // a valid Post in JSON, for the manual, the web UI and the contract test
  std::span<const config_key> keys = {}; // of its config, unless `validate` checks that
  const char* secret_field = nullptr;    // of the Spec. It is shown only to clients that may edit the resource
  /// Of a create or rename, instead of check_plain_name.
  outcome<void> (*validate_name)(const resource_change&) = nullptr;
  /// The name that a create gets if the one in `id` leaves the choice to the server; else that one.
  outcome<std::string> (*choose_name)(const snapshot&, const resource_id& id) = nullptr;
  /// Of a create or update. It may complete `after`.
  outcome<void> (*validate)(resource_change&) = nullptr;
  /// Whether a project with these restrictions may hold the resource. It runs for the resource's own changes and for
  /// those of its project, and refuses only a violation that is new.
  outcome<void> (*policy)(const snapshot&, const project_facts& in, capnp::DynamicStruct::Reader spec) = nullptr;
  /// Of every change: adds steps and further writes to the plan. `plan.admit` runs now, and again at the commit.
  outcome<void> (*apply)(resource_change&) = nullptr;
  reference_reader names = nullptr;
  std::vector<table> held = {};                      // the tables in `references::holds`
  user_lookup (*used_by)(const snapshot&) = nullptr; // instead of all records that hold it
  bool shows_used_by = true;
  /// Add fields to the JSON object, and to the kind's view on the bus.
  void (*show)(const resource_view&, std::string& json) = nullptr;
  void (*show_on_bus)(const resource_view&, capnp::DynamicStruct::Builder view) = nullptr;
  /// The resource that REST shows in its answer to a create.
  resource_id (*answers_with)(const resource_id& created) = nullptr;
  bool on_all_members = false; // every cluster member applies a change, and the reply waits for them
  bool blocks = false;         // the hooks read from the host
  bool per_member = false;     // each member has its own record too, and `apply` stores it (records/member_parts.hpp)
  bool etag_only_updates = false; // a rename or delete ignores If-Match, as in LXD
};

const resource_hooks& hooks_of(const resource_kind& kind);

/// What an earlier release has stored may violate a rule already, and can stay.
inline outcome<void> new_violation(const outcome<void>& before, const outcome<void>& after) {
  return !before && !after && before.error() == after.error() ? outcome<void>{} : after;
}

/// The name in a Post.
std::string name_in(const resource_kind& kind, capnp::DynamicStruct::Reader post);
/// The same after `choose_name`, which may change the Post.
outcome<std::string> settle_name(const snapshot& records, const resource_id& collection,
                                 capnp::DynamicStruct::Builder post);

inline void set_strings(capnp::DynamicStruct::Builder to, const char* field, const std::vector<std::string>& items) {
  fill(to.init(field, count(items)).as<capnp::List<capnp::Text>>(), items);
}

/// Calls `use` with the reader of a stored Spec.
template <class Use>
auto read_spec(const resource_kind& kind, std::string_view bytes, Use&& use) {
  return message<capnp::AnyPointer>::from_bytes(bytes).read(
      [&](capnp::AnyPointer::Reader any) { return use(any.getAs<capnp::DynamicStruct>(hooks_of(kind).spec)); });
}

} // namespace troupe
