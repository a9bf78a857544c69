#include "actors/events/sinks.hpp"
#include "gateway/bus/ask.hpp"
#include "gateway/bus/check.hpp"
#include "gateway/bus/methods.hpp"

namespace troupe::on_bus {
namespace {

void require_sink(const call_ptr& c) {
  if (!c->with().db.read().get(table::sinks, c->at.name())) refuse(fault::not_found, "Sink not found");
}

} // namespace

kj::Promise<void> view_sink_state(const call_ptr& c) {
  using results = bus::Sink::StateResults;
  require_sink(c);
  return reply_from_blocking_thread(c, [&with = c->with(), name = c->at.name()]() -> outcome<message<results>> {
    auto state = state_of_sink(with, with.db.read(), name);
    return message<results>::make([&](results::Builder out) {
      state.status.read([&](auto status) { copy_shown(status, out.initStatus()); });
      out.setCursor(state.cursor);
      out.setLag(state.lag);
      out.setDeadLetters(state.dead_letters);
    });
  });
}

kj::Promise<void> list_dead_letters(const call_ptr& c) {
  using results = bus::Sink::DeadLettersResults;
  require_sink(c);
  return reply_from_blocking_thread(c, [&db = c->with().db, name = c->at.name()]() -> outcome<message<results>> {
    std::vector<message<schema::DeadLetter>> found;
    db.read().scan(table::dead_letters, dead_letters_of(name), [&](std::string_view, std::string_view bytes) {
      found.push_back(message<schema::DeadLetter>::from_bytes(bytes));
      return true;
    });
    return message<results>::make([&](results::Builder out) {
      auto items = out.initItems(static_cast<unsigned>(found.size()));
      for (unsigned i = 0; i < found.size(); ++i) found[i].read([&](auto letter) { items.setWithCaveats(i, letter); });
    });
  });
}

kj::Promise<void> forget_dead_letters(const call_ptr& c) {
  return begin(c, std::nullopt, role::sinks, delete_dead_letters{c->at.head, c->at.name()});
}

kj::Promise<void> resend_dead_letters(const call_ptr& c) {
  return begin(c, std::nullopt, role::sinks, run_sink_task{c->at.head, c->at.name(), run_sink_task::kind::resend});
}

kj::Promise<void> test_sink(const call_ptr& c) {
  return begin(c, std::nullopt, role::sinks, run_sink_task{c->at.head, c->at.name(), run_sink_task::kind::test});
}

} // namespace troupe::on_bus
