#pragma once

#include "actors/operations/operations.hpp"
#include "actors/records/visibility.hpp"
#include "gateway/bus/error.hpp"
#include "gateway/bus/place.hpp"
#include "messages/bus.capnp.h"
#include "messages/message_copy.hpp"

#include <kj/async.h>
#include <optional>

namespace troupe::on_bus {

// From the bus thread to the actors and the blocking threads, and back by fulfillers that may cross threads.

/// One result on its way back to the bus thread.
template <class T>
struct return_ticket {
  kj::Own<kj::CrossThreadPromiseFulfiller<void>> arrived;
  std::optional<outcome<T>> result;

  void fill(outcome<T> with) {
    result.emplace(std::move(with));
    arrived->fulfill();
  }
};

/// A ticket and the promise of what it brings; an error is the promise's.
template <class T>
std::pair<std::shared_ptr<return_ticket<T>>, kj::Promise<T>> make_ticket() {
  auto way = kj::newPromiseAndCrossThreadFulfiller<void>();
  auto ticket = std::make_shared<return_ticket<T>>();
  ticket->arrived = kj::mv(way.fulfiller);
  return {ticket, way.promise.then([ticket]() -> T { return value_of(std::move(*ticket->result)); })};
}

/// The outcome that `begin` gives to the function that it gets, on whichever thread.
template <class T, class Begin>
kj::Promise<T> answered_by(Begin begin) {
  auto [ticket, answer] = make_ticket<T>();
  begin([back = ticket](const outcome<T>& result) { back->fill(result); });
  return kj::mv(answer);
}

/// The actor's answer.
template <class Reply>
kj::Promise<Reply> ask(const place& at, role whom, question<Reply> request) {
  auto [ticket, answer] = make_ticket<Reply>();
  ask_through<Reply>(
      role::bus_door, at.with(), whom,
      [back = ticket, head = at.head](const outcome<Reply>& reply) {
        back->fill(reply ? reply : tl::unexpected{shown_error(head->who, reply.error())});
      },
      std::move(request));
  return kj::mv(answer);
}

/// What `work`, which returns an outcome, comes to on a blocking thread.
template <class Work>
auto on_blocking_thread(const place& at, Work work) {
  using value = typename std::invoke_result_t<Work>::value_type;
  auto [ticket, answer] = make_ticket<value>();
  bool taken = at.with().blocking.submit([back = ticket, work = std::move(work)]() mutable { back->fill(work()); });
  if (!taken) refuse(fault::busy, "The server is overloaded; try again");
  return kj::mv(answer);
}

/// Copies a finished message into the results.
template <class Schema>
void reply(const call_ptr& c, const message<Schema>& with) {
  with.read([&](auto reader) { c->context.setResults(reader); });
}

/// Results whose field `items` has these.
template <class Results, class Schema>
message<Results> with_items(const std::vector<message<Schema>>& all) {
  return message<Results>::make([&](typename Results::Builder out) {
    auto items = out.initItems(count(all));
    for (unsigned i = 0; i < items.size(); ++i) all[i].read([&](auto one) { items.setWithCaveats(i, one); });
  });
}

/// Answers with what `work` makes on a blocking thread: an outcome<message<RESULTS>>.
template <class Work>
kj::Promise<void> reply_from_blocking_thread(const call_ptr& c, Work work) {
  return on_blocking_thread(c->at, std::move(work)).then([c](auto&& made) { reply(c, made); });
}

/// Answers with the operation and, where the method gives one, a handle of the thing at `thing` that can be used
/// once the operation has succeeded.
void reply_operation(const call_ptr& c, const operation_record& record, const std::optional<place>& thing);

/// Asks for an operation, unless the call is a repeat.
kj::Promise<operation_record> ask_operation(const call_ptr& c, role whom, question<operation_record> request);

/// Asks for an operation and answers with it.
kj::Promise<void> begin(const call_ptr& c, const std::optional<place>& thing, role whom,
                        question<operation_record> request);

/// Throws the error of an operation that has not succeeded.
void check_success(const operation_record& ended);

} // namespace troupe::on_bus
