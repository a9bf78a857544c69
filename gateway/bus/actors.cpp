#include "actors/messaging/actor_directory.hpp"
#include "gateway/bus/ask.hpp"
#include "gateway/bus/methods.hpp"
#include "messages/cancellation.hpp"

namespace troupe::on_bus {
namespace {

template <class Schema>
void set_all(typename capnp::List<Schema>::Builder list, const std::vector<message<Schema>>& items) {
  for (unsigned i = 0; i < list.size(); ++i) items[i].read([&](auto item) { list.setWithCaveats(i, item); });
}

class trace_server final : public cancellable<bus::Trace::Server> {
public:
  trace_server(const place& at, const std::string& resource)
      : engaged_{at.of->doings}, reader_{at.with().actors->trace.open(resource)} {}

  kj::Promise<void> next(NextContext context) override {
    if (std::exchange(is_waiting_, true)) refuse(fault::busy, "Another call of next is waiting");
    allow_cancellation();
    return answered_by<message_trace::messages>([&](auto then) { reader_->next(then); })
        .then([context](message_trace::messages&& found) mutable {
          set_all(context.getResults().initMessages(count(found)), found);
        })
        .attach(kj::defer([this] { is_waiting_ = false; }));
  }

private:
  activity::engagement engaged_;
  std::shared_ptr<message_trace::reader> reader_;
  bool is_waiting_ = false;
};

} // namespace

kj::Promise<void> list_actors(const call_ptr& c) {
  auto tree = c->with().actors->tree();
  set_all(c->results<bus::Bus::ActorsResults>().initItems(count(tree)), tree);
  return kj::READY_NOW;
}

kj::Promise<void> open_trace(const call_ptr& c) {
  auto resource = text(c->params<bus::Bus::TraceParams>().getResource());
  c->results<bus::Bus::TraceResults>().setTrace(kj::heap<trace_server>(c->at, resource));
  return kj::READY_NOW;
}

} // namespace troupe::on_bus
