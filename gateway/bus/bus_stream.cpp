#include "gateway/bus/bus_stream.hpp"

namespace troupe::on_bus {

void bus_stream::on_loop(std::function<void()> work) {
  if (on_.on_thread())
    work();
  else
    on_.post(std::move(work));
}

// ---- from the loop to the bus

bool bus_stream::push(piece one) {
  std::lock_guard hold{lock_};
  if (closed_) return false;
  queued_ += one.data.size();
  above_low_ |= queued_ >= low_water_bytes;
  outbox_.put(std::move(one));
  return true;
}

size_t bus_stream::queued_bytes() const {
  std::lock_guard hold{lock_};
  return queued_;
}

uint16_t bus_stream::closed_with() const {
  std::lock_guard hold{lock_};
  return closed_;
}

void bus_stream::close(uint16_t code) {
  {
    std::lock_guard hold{lock_};
    if (closed_) return;
    closed_ = code;
    outbox_.put({{}, false, true});
  }
  on_.post([self = shared_from_this()] { self->finish(); });
}

void bus_stream::taken(size_t size) {
  std::lock_guard hold{lock_};
  queued_ -= size;
  if (queued_ >= low_water_bytes || !std::exchange(above_low_, false)) return;
  on_.post([self = shared_from_this()] {
    if (auto call = self->drain_call_) call();
  });
}

kj::Promise<void> bus_stream::deliver(taker take) {
  return outbox_.filled().then([self = shared_from_this(), take = std::move(take)]() mutable {
    return self->hand_on(std::make_shared<std::deque<piece>>(self->outbox_.take()), std::move(take));
  });
}

kj::Promise<void> bus_stream::hand_on(std::shared_ptr<std::deque<piece>> rest, taker take) {
  if (rest->empty()) return deliver(std::move(take));
  auto one = std::move(rest->front());
  rest->pop_front();
  if (one.last) return kj::READY_NOW;
  auto size = one.data.size();
  return take(std::move(one)).then([self = shared_from_this(), rest, take, size]() mutable {
    self->taken(size);
    return self->hand_on(std::move(rest), std::move(take));
  });
}

// ---- from the bus to the loop

kj::Promise<void> bus_stream::put(std::string data, bool binary) {
  auto [ticket, taken] = make_ticket<bool>();
  on_.post([self = shared_from_this(), one = arrival{std::move(data), binary, ticket}] {
    if (self->finished_) return one.taken->fill(fail(fault::wrong_state, "The stream has no reader any more"));
    self->inbox_.push_back(one);
    self->deliver_inbox();
  });
  return taken.ignoreResult();
}

void bus_stream::deliver_inbox() {
  while (message_call_ && !paused_ && !inbox_.empty()) {
    auto one = std::move(inbox_.front());
    inbox_.pop_front();
    auto call = message_call_; // may be taken away meanwhile
    call(std::move(one.data), one.binary);
    one.taken->fill(true);
  }
}

void bus_stream::on_message(std::function<void(std::string, bool)> call) {
  on_loop([self = shared_from_this(), call = std::move(call)] {
    if (self->finished_) return;
    self->message_call_ = call;
    self->deliver_inbox();
  });
}

void bus_stream::pause(bool reading_paused) {
  on_loop([self = shared_from_this(), reading_paused] {
    self->paused_ = reading_paused;
    self->deliver_inbox();
  });
}

void bus_stream::on_drain(std::function<void()> call) {
  on_loop([self = shared_from_this(), call = std::move(call)] {
    if (!self->finished_) self->drain_call_ = call;
  });
}

void bus_stream::on_close(std::function<void()> call) {
  on_loop([self = shared_from_this(), call = std::move(call)] {
    if (self->finished_) return call();
    self->close_calls_.push_back(call);
  });
}

void bus_stream::finish() {
  finished_ = true;
  auto closed = std::exchange(close_calls_, {});
  auto message = std::exchange(message_call_, nullptr); // they may hold whoever holds us
  auto drained = std::exchange(drain_call_, nullptr);
  for (auto& one : std::exchange(inbox_, {}))
    one.taken->fill(fail(fault::wrong_state, "The stream has no reader any more"));
  for (auto& call : closed) call();
}

bus_stream::taker into_sink(kj::Maybe<bus::ByteStream::Client> sink) {
  auto to = std::make_shared<kj::Maybe<bus::ByteStream::Client>>(kj::mv(sink));
  return [to](bus_stream::piece one) -> kj::Promise<void> {
    KJ_IF_MAYBE (known, *to) {
      if (!one.binary) return known->endRequest().send().ignoreResult();
      auto request = known->writeRequest(capnp::MessageSize{one.data.size() / 8 + 16, 0});
      request.setBytes(kj::StringPtr{one.data.c_str(), one.data.size()}.asBytes());
      return request.send();
    }
    return kj::READY_NOW;
  };
}

} // namespace troupe::on_bus
