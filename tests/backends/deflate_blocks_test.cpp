#include "backends/image/helper/deflate_blocks.hpp"
#include "tests/support/catch.hpp"

#include <random>
#include <zlib.h>

using troupe::unpack::deflate_block;
using troupe::unpack::find_final_block;

namespace {

// Rare bytes get long codes, and repetitions get all lengths and distances.
std::string skewed_content(size_t size, std::mt19937& random) {
  std::geometric_distribution<unsigned> byte{1.0 / static_cast<double>(2 + random() % 60)};
  std::string out;
  while (out.size() < size) {
    if (random() % 8 != 0 || out.empty())
      out += static_cast<char>(byte(random));
    else
      out += out.substr(out.size() - 1 - random() % std::min(out.size(), size_t{1} << random() % 16), random() % 300);
  }
  return out;
}

std::string deflated_by_zlib(std::string plain, int level, int strategy) {
  z_stream stream{};
  REQUIRE(deflateInit2(&stream, level, Z_DEFLATED, -MAX_WBITS, 8, strategy) == Z_OK);
  std::string out(2 * plain.size() + 100, '\0');
  stream.next_in = reinterpret_cast<Bytef*>(plain.data());
  stream.avail_in = static_cast<uInt>(plain.size());
  stream.next_out = reinterpret_cast<Bytef*>(out.data());
  stream.avail_out = static_cast<uInt>(out.size());
  CHECK(deflate(&stream, Z_FINISH) == Z_STREAM_END);
  out.resize(stream.total_out);
  deflateEnd(&stream);
  return out;
}

deflate_block final_block_by_zlib(std::string deflated, size_t plain_size) {
  constexpr int unused_bits = 7, is_final = 64; // of data_type
  z_stream stream{};
  REQUIRE(inflateInit2(&stream, -MAX_WBITS) == Z_OK);
  std::string plain(plain_size + 1, '\0');
  stream.next_in = reinterpret_cast<Bytef*>(deflated.data());
  stream.avail_in = static_cast<uInt>(deflated.size());
  stream.next_out = reinterpret_cast<Bytef*>(plain.data());
  stream.avail_out = static_cast<uInt>(plain.size());
  deflate_block found;
  do {
    REQUIRE(inflate(&stream, Z_BLOCK) == Z_OK);
    found = {found.end, stream.total_in * 8 - static_cast<size_t>(stream.data_type & unused_bits)};
  } while ((stream.data_type & is_final) == 0);
  inflateEnd(&stream);
  return found;
}

} // namespace

TEST_CASE("the final block of a deflate stream is where zlib finds it") {
  std::mt19937 random{GENERATE(range(0U, 120U))};
  auto plain = skewed_content(random() % (size_t{1} << random() % 20), random);
  auto level = static_cast<int>(random() % 10), strategy = static_cast<int>(random() % (Z_FIXED + 1));
  INFO(plain.size() << " bytes at level " << level << " with strategy " << strategy);
  auto deflated = deflated_by_zlib(plain, level, strategy);
  CHECK((find_final_block(deflated) == final_block_by_zlib(deflated, plain.size())));
  CHECK_FALSE(find_final_block(deflated + '\0'));
  CHECK_FALSE(find_final_block(deflated.substr(0, deflated.size() - 1)));
}
