#pragma once

#include "backends/image/helper/compressor.hpp"

namespace troupe::unpack {

/// Compresses the blocks in parallel with libdeflate, and joins them into one gzip member. Several members would be
/// valid too, but some readers stop after the first without an error, such as Python's tarfile on a stream.
outcome<std::unique_ptr<compressor>> open_gzip_compressor(int fd, int level);

} // namespace troupe::unpack
