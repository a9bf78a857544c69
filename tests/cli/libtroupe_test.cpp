#include <troupe/client.hpp>

#include "tests/support/catch.hpp"

using namespace troupe;

namespace {
kj::Exception thrown(kj::Exception::Type type, const char* text) {
  return {type, __FILE__, __LINE__, kj::heapString(text)};
}
} // namespace

TEST_CASE("An error of the bus is the daemon's code and sentence, or that it has stopped") {
  using type = kj::Exception::Type;
  CHECK(error_of(thrown(type::FAILED, "remote exception: not_found: Instance not found")) ==
        error{fault::not_found, "Instance not found"});
  CHECK(error_of(thrown(type::FAILED, "Some: other text")) == error{fault::backend_failed, "Some: other text"});
  error gone{fault::backend_failed, "The daemon has stopped, or has closed the connection"};
  CHECK(error_of(thrown(type::DISCONNECTED, "Peer disconnected.")) == gone);
  CHECK(error_of(thrown(type::FAILED, "PromiseFulfiller was destroyed without fulfilling the promise.")) == gone);
}

TEST_CASE("States have the words of REST, and numbers where this library is older than the daemon") {
  CHECK(name_of(schema::Operation::State::ROLLED_BACK) == "rolledBack");
  CHECK(name_of(schema::CancelEffect::WILL_UNDO) == "will_undo");
  CHECK(name_of(schema::Event::Type::LIFECYCLE) == "lifecycle");
  CHECK(name_of(static_cast<schema::Operation::State>(99)) == "99");
}
