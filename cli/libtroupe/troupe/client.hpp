#pragma once

#include "messages/bus.capnp.h"
#include "messages/error.hpp"

#include <capnp/rpc-twoparty.h>
#include <capnp/schema.h>
#include <chrono>
#include <functional>
#include <kj/async-io.h>
#include <memory>
#include <string>
#include <type_traits>
#include <vector>

namespace troupe {

struct controller;

/// A daemon that is reached by network. The texts are PEM. `address` may list several members of one cluster, separated
/// by commas: the client uses the first that answers, and the next one when it loses that.
struct tls_daemon {
  std::string address;            // HOST:PORT, of core.bus_address
  std::string server_certificate; // the one it must show, and no other
  std::string certificate, key;   // who we are: the daemon must trust the certificate
  std::string token = {};         // of a bearer identity, instead of those two
};

/// Which events to hear of. Without any member set: all of the project `default`, and the server's own.
struct subscription_filter {
  std::vector<std::string> subjects = {}; // PROJECT.KIND.NAME.VERB; * is any one part, > all the rest
  std::vector<std::string> types = {};    // lifecycle, operation, security, logging
  std::string project = "default";
  /// Told instead of events that the daemon keeps no more, by their first and last number; 0 to LAST: the cursor is of
  /// another log. Without it `subscribe` throws not_found there, once: called again, it goes on after the gap.
  std::function<void(uint64_t from, uint64_t to)> on_gap = {};
  bool all_projects = false;
  /// The server keeps the cursor under this name. The `cursor` of `subscribe` is then only where a new one starts, and
  /// an event can come twice.
  std::string durable = {};
  /// Gets subjects that can never match, and failures that are retried. By default they go to standard error.
  std::function<void(const std::string&)> on_warning = {};
};

/// A daemon's message bus. One per thread: it brings KJ's event loop for that thread. Calls are made on `bus()` and
/// waited for with `scope()`; their errors are kj::Exceptions, see `error_of`. When the daemon has gone, the calls
/// under way fail, and the next `bus()` or `project()` connects anew.
class bus_client {
public:
  /// `socket`: DIR/bus.socket. Throws kj::Exception when nobody listens there.
  explicit bus_client(const std::string& socket);
  /// Throws kj::Exception when nobody listens there or it is another than expected. A daemon that does not trust the
  /// certificate closes the connection: then the first call fails.
  explicit bus_client(const tls_daemon& daemon);
  ~bus_client();

  bus::Bus::Client bus();
  bus::Project::Client project(const std::string& name = "default");

  /// Calls `take` with each event after the cursor, once and in order, until it answers false. Waits where there is
  /// none, and for a daemon that is being started anew. `take` may make calls and wait for them. `cursor` is
  /// EPOCH:MEMBER:SEQ as in REST, "beginning", or empty: from now on. It moves on after each `take`: kept somewhere, it
  /// is where the next `subscribe` begins, in a cluster on any member. An event at which `take` throws comes again.
  void subscribe(const subscription_filter& filter, std::string& cursor,
                 const std::function<bool(schema::Event::Reader)>& take);
  /// The same as one of several workers on `filter.durable`. Each event goes to one of them. It comes again if `take`
  /// throws, needs more than `ack_timeout`, or does not return because of a crash.
  void work(const subscription_filter& filter, const std::function<bool(schema::Event::Reader)>& take,
            std::chrono::milliseconds ack_timeout = std::chrono::seconds{30}, const std::string& start = {});
  /// Watches the resources of `filter.subjects`, and runs the controller (troupe/controller.hpp) until it stops.
  void run(const subscription_filter& filter, controller& it);
  /// The cursor of this moment: what is looked up after it and what `subscribe` tells from it on leave nothing out.
  std::string now(const std::string& project = "default");

  /// Waits for the end of an operation, however it ends, and tells of its steps meanwhile: each one's beginning,
  /// progress and end. A short step is told of once, when it has ended. Goes on when the daemon is started anew.
  capnp::Response<schema::Operation> follow(bus::Operation::Client operation,
                                            const std::function<void(schema::Step::Reader)>& tell);

  kj::WaitScope& scope();
  kj::AsyncIoContext& io();

private:
  struct data;
  std::unique_ptr<data> data_;
};

/// What the daemon meant: code and sentence. An exception that is not the daemon's (a lost connection) is
/// backend_failed.
error error_of(const kj::Exception& why);

/// The cursor with which `subscribe` goes on after this event. It is valid only on the member that has sent the event.
std::string cursor_of(schema::Event::Reader event);

/// The word that REST has for a state, a type or a level: "succeeded". A number for what this library does not know
/// yet.
std::string name_of(capnp::EnumSchema type, uint16_t value);
template <class Enum>
requires std::is_enum_v<Enum> std::string name_of(Enum value) {
  return name_of(capnp::Schema::from<Enum>(), static_cast<uint16_t>(value));
}

/// A sink that keeps what it gets. `text` must outlive the stream.
bus::ByteStream::Client sink_into(std::string& text);

/// A sink that writes to a descriptor, which stays the caller's and must outlive it. Blocks where the descriptor does.
bus::ByteStream::Client sink_into(int fd);

/// Sends a descriptor's bytes up to its end, then `end`; waits where the receiver is slow. For files and other
/// descriptors whose reads do not block for long.
kj::Promise<void> send_all(int fd, bus::ByteStream::Client to);

} // namespace troupe
