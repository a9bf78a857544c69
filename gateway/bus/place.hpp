#pragma once

#include "gateway/bus/fair_share.hpp"
#include "gateway/http/activity.hpp"
#include "gateway/rest/request.hpp"
#include "gateway/trust/door.hpp"
#include "messages/config_map.hpp"

#include <capnp/dynamic.h>
#include <functional>
#include <kj/async-io.h>
#include <memory>
#include <set>
#include <string>
#include <vector>

namespace troupe::on_bus {

struct member_session; // member_session.hpp

/// One connection. Lives as long as any handle it gave out; on the bus thread, as everything in this folder that does
/// not say otherwise.
struct session {
  door_context& context;               // what both doors share
  const std::set<const session*>& all; // that are open
  kj::AsyncIoContext& io;
  kj::TaskSet& background; // work that outlives the call which began it
  fair_share& share;
  principal who;
  std::string address = {};           // IP:PORT; empty: the unix socket
  std::function<bool()> trusted = {}; // whether its peer still is who it was; empty: nothing can change that
  std::shared_ptr<activity> doings = std::make_shared<activity>(); // calls, streams and subscriptions; never idle else
  size_t handles = 0;                                              // alive
  size_t at_work = 0; // calls that were read and are not answered, without those that may wait (methods.hpp)
  size_t most_at_work = 0;
  std::function<void()> on_answered = {}; // one of them was
  const bool* ending = nullptr;           // whether the daemon ends: what can go on without it goes on
  uint32_t member = 0;                    // of the cluster, if its peer is one
  std::map<uint32_t, std::shared_ptr<member_session>> members = {}; // of the cluster, to which it has passed calls on
};
using session_ptr = std::shared_ptr<session>;

/// The thing that a handle names: whose handle, in which project, under which names (a volume has three).
struct place {
  session_ptr of;
  std::shared_ptr<const header> head;
  std::vector<std::string> names;
  std::string through = {};  // the project it was reached from, if that borrows the thing from `head`'s
  bool is_sent_here = false; // another member of the cluster has chosen this one for the call
  std::string target = {};   // the member or @GROUP that the client has named

  /// Whose rights count.
  const std::string& project() const { return through.empty() ? head->project : through; }
  const std::string& name(size_t i = 0) const { return names.at(i); }
  services& with() const { return of->context.with; }
  std::string key() const; // project/name
  place below(std::string name) const;
  place beside(std::string name) const; // the same but for the last name
};

/// One call on its way; lives until it is answered.
struct call {
  place at;
  capnp::InterfaceSchema type; // of the handle
  capnp::InterfaceSchema::Method method;
  capnp::CallContext<capnp::DynamicStruct, capnp::DynamicStruct> context;
  bool ends_with_caller = false; // set before the handler returns: nobody needs it once the caller has gone
  std::optional<message<schema::Operation>> repeats = {}; // what an earlier call with the same key has begun

  template <class Params>
  typename Params::Reader params() {
    return context.getParams().as<Params>();
  }
  template <class Results>
  typename Results::Builder results() {
    return context.getResults().as<Results>();
  }
  services& with() const { return at.with(); }
};
using call_ptr = std::shared_ptr<call>;

/// What a row of the method table runs. A throw is the call's error.
using handler = kj::Promise<void> (*)(const call_ptr& c);

/// A handle for the thing at `where`. Throws too_large when the session has too many.
capnp::DynamicCapability::Client make_handle(capnp::InterfaceSchema type, const place& where);

template <class Interface>
typename Interface::Client handle_of(const place& where) {
  return make_handle(capnp::Schema::from<Interface>(), where)
      .template castAs<capnp::DynamicCapability>(capnp::Schema::from<Interface>())
      .template as<Interface>();
}

} // namespace troupe::on_bus
