#pragma once

#include "backends/helper/worker_threads.hpp"

namespace troupe::unpack {

/// The threads on which a confined helper compresses and decompresses. They have no capabilities, and can only compute
/// and use open descriptors. Only they may start the threads of xz and zstd: the main thread's CAP_SYS_ADMIN would
/// exempt it from the limit on their number.
struct codec_threads {
  /// Call it after the process has changed its identity, and before the main thread's seccomp filter is installed.
  outcome<void> start();

  worker_threads parallel; // for independent blocks
  worker_threads serial;   // one thread, for the successive blocks of a stream
  /// Completes unpacked files. Unlike the others, it is confined as the main thread is, and `confine` starts it.
  worker_threads files;
};

/// Those of this process. They are never joined, so a helper that fails does not wait for a blocked write.
codec_threads& codecs();

} // namespace troupe::unpack
