#include "gateway/bus/block_copy.hpp"

#include <capnp/endian.h>
#include <cstring>

namespace troupe::on_bus {
namespace {

// See https://capnproto.org/encoding.html
struct flat_start {
  capnp::_::WireValue<uint32_t> further_segments, segment_words, root_offset_and_kind, root_sizes;
};
constexpr unsigned pointer_kind_mask = 3, far_pointer = 2;

} // namespace

bool set_by_block_copy(capnp::AnyStruct::Builder parent, unsigned index, std::string_view flat) {
  flat_start start{};
  if (flat.size() <= sizeof start) return false;
  std::memcpy(&start, flat.data(), sizeof start);
  flat.remove_prefix(sizeof start);
  auto words = flat.size() / sizeof(capnp::word);
  if (start.further_segments.get() != 0 || start.root_offset_and_kind.get() != 0 ||
      start.segment_words.get() != words + 1 || words > UINT16_MAX)
    return false;
  // Allocates the block as a struct of only data, and then gives its pointer the sizes of the real one.
  auto block = parent.getPointerSection()[index].initAsAnyStruct(words, 0).getDataSection();
  std::memcpy(block.begin(), flat.data(), block.size());
  auto* pointer = parent.getDataSection().end() + index * sizeof(capnp::word);
  if ((*pointer & pointer_kind_mask) == far_pointer) pointer = block.begin() - sizeof(capnp::word); // its landing pad
  std::memcpy(pointer + sizeof start.root_offset_and_kind, &start.root_sizes, sizeof start.root_sizes);
  return true;
}

} // namespace troupe::on_bus
