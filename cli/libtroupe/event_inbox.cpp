#include "connection.hpp"

namespace troupe {

class event_inbox::receiver final : public bus::EventSink::Server {
public:
  explicit receiver(std::shared_ptr<event_inbox> to) : to_{std::move(to)} {}
  ~receiver() noexcept(false) { to_->end(KJ_EXCEPTION(DISCONNECTED, "The subscription's connection was lost")); }
  KJ_DISALLOW_COPY(receiver);

  kj::Promise<void> deliver(DeliverContext context) override {
    auto copy = kj::heap<capnp::MallocMessageBuilder>();
    copy->setRoot(context.getParams());
    to_->waiting_.push_back(kj::mv(copy));
    to_->wake();
    return kj::READY_NOW;
  }
  kj::Promise<void> ended(EndedContext context) override {
    to_->end(KJ_EXCEPTION(FAILED, context.getParams().getReason()));
    return kj::READY_NOW;
  }

private:
  std::shared_ptr<event_inbox> to_;
};

bus::EventSink::Client event_inbox::sink(std::shared_ptr<event_inbox> to) { return kj::heap<receiver>(std::move(to)); }

void event_inbox::end(kj::Exception why) {
  if (ended_ == nullptr) ended_ = kj::mv(why);
  wake();
}

void event_inbox::wake() {
  KJ_IF_MAYBE (one, awaited_) (*one)->fulfill();
  awaited_ = nullptr;
}

event_inbox::batch event_inbox::next(kj::WaitScope& scope, kj::Promise<void> timeout) {
  if (waiting_.empty() && ended_ == nullptr) {
    auto more = kj::newPromiseAndFulfiller<void>();
    awaited_ = kj::mv(more.fulfiller);
    more.promise.exclusiveJoin(kj::mv(timeout)).wait(scope);
  }
  if (waiting_.empty())
    KJ_IF_MAYBE (why, ended_) kj::throwFatalException(kj::cp(*why));
  if (waiting_.empty()) return {};
  auto oldest = kj::mv(waiting_.front());
  waiting_.pop_front();
  return oldest;
}

} // namespace troupe
