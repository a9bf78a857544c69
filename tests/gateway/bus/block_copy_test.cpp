#include "gateway/bus/block_copy.hpp"
#include "messages/bus.capnp.h"
#include "messages/message.hpp"
#include "tests/support/catch.hpp"

TEST_CASE("a block copy equals a deep copy, also in another segment") {
  using namespace troupe;
  for (unsigned first_segment : {8, 64, 4096})
    for (size_t size : {0, 1, 700, 7000, 9000}) {
      auto event = message<schema::Event>::make([&](schema::Event::Builder out) {
        out.setSeq(size);
        out.setMetadata(std::string(size, 'x'));
        out.initContext(2)[1].setKey("key");
      });
      capnp::MallocMessageBuilder builder{first_segment};
      auto delivery = builder.initRoot<bus::Delivery>();
      delivery.adoptEvent({});
      REQUIRE(on_bus::set_by_block_copy(kj::cp(delivery), 1, event.bytes()) == (size < 8192));
      delivery.initAt().setMember("after it");
      message<bus::Delivery>::of(builder).read([&](bus::Delivery::Reader sent) {
        bool is_equal = event.read(
            [&](capnp::AnyStruct::Reader it) { return it.equals(sent.getEvent()) == capnp::Equality::EQUAL; });
        CHECK(is_equal == (size < 8192));
        CHECK(sent.hasEvent() == is_equal);
      });
    }
}
