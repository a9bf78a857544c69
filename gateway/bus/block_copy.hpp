#pragma once

#include <capnp/any.h>
#include <string_view>

namespace troupe::on_bus {

/// Sets the unset pointer `index` of `parent` to the root struct of a flat message, with one memcpy. That works because
/// the pointers within a segment are relative. Nothing is validated, so the daemon itself must have built the message.
/// False: the message has several segments or is too large, and `parent` is unchanged.
bool set_by_block_copy(capnp::AnyStruct::Builder parent, unsigned index, std::string_view flat);

} // namespace troupe::on_bus
