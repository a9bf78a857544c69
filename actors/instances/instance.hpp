#pragma once

#include "actors/instances/instance_steps.hpp"
#include "actors/operations/operations.hpp"
#include "actors/records/instance_lifecycle.hpp"
#include "backends/instance/instance_driver.hpp"

// The messages that the actor of an instance accepts. Those of a single feature are declared with its planner.

namespace troupe {

/// The instances actor activates the instance's actor, and passes the request on.
struct instance_request {
  to_instance to;
  letter request;
};
inline std::optional<typed_bytes> content_of(const instance_request* routed) { return routed->request.content(); }
template <is_envelope Request>
struct letter_to_instance : instance_request {
  using reply_type = typename Request::reply_type;
  using sent_as = instance_request;
  letter_to_instance(to_instance whom, Request what) : instance_request{std::move(whom), std::move(what)} {}
};

using exec_session_ptr = std::shared_ptr<exec_session>;
using session_reply = handle_reply<exec_session>;
/// Runs a command or attaches to the console, for which only the plan's size counts. The plan holds the command's
/// descriptors, and is consumed.
struct run_exec : command<mail::RunCommand, session_reply> {
  std::shared_ptr<exec_plan> plan;
  run_exec(std::shared_ptr<const header> by, std::shared_ptr<exec_plan> what, bool console = false)
      : command{[&](auto m) { m.setConsole(console); }, std::move(by)}, plan{std::move(what)} {}
};

/// Deletes the record, then the volume.
using delete_instance = command<mail::DeleteInstance, operation_record>;

struct located_root : file_root {
  instance_driver* driver = nullptr; // of the services
  std::shared_ptr<void> visit;       // a move to another member waits until all copies have gone
};
using file_root_ptr = std::shared_ptr<const located_root>;
using root_reply = handle_reply<const located_root>;
enum class file_access : uint8_t { read, write };
/// How the files of an instance can be reached now. For writing, the reply's `visit` holds a write pin, so a transfer
/// of the stopped instance sees all of the write or none of it. fault::busy: a transfer is reading the instance.
struct locate_root : command<mail::LocateRoot, root_reply> {
  explicit locate_root(std::shared_ptr<const header> by, file_access access = file_access::read)
      : command{[&](auto m) { m.setWrite(access == file_access::write); }, std::move(by)} {}
};

/// Devices of the host have come or gone.
using host_changed = command<mail::HostChanged>;

struct vm_event : command<mail::VmEvent> {
  explicit vm_event(const machine_news& from)
      : command{[&](auto m) {
          m.setKey(from.key);
          m.setWhat(from.what);
          m.setDetail(from.detail);
        }} {}
};

/// A change of state that the server itself asks for. `action`: start, freeze or unfreeze.
envelope<schema::ChangeInstanceState> change_to(const std::string& project, const char* action, bool stateful = false);
/// The same for a stop or a restart.
envelope<schema::ChangeInstanceState> stop_request(const std::string& project, const stop_options& options,
                                                   const char* action = "stop");

/// The actor of one instance. It recovers its state from the stored status and from what runs on the host.
caf::behavior instance_actor(caf::event_based_actor* self, services& services, std::string project, std::string name);

} // namespace troupe
