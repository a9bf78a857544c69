#include "backends/image/helper/codec_threads.hpp"

#include "backends/image/helper/confine.hpp"
#include "messages/try.hpp"

#include <malloc.h>
#include <pthread.h>

namespace troupe::unpack {
namespace {

// The limit on memory counts address space, of which each thread would reserve 64 MiB and a large stack. Blocks are
// also reused instead of being mapped again.
outcome<void> tune_memory_for_threads() {
  mallopt(M_ARENA_MAX, 1);
  mallopt(M_MMAP_THRESHOLD, 4 << 20);
  mallopt(M_TRIM_THRESHOLD, 32 << 20);
  pthread_attr_t attributes;
  pthread_attr_init(&attributes);
  bool is_set = pthread_attr_setstacksize(&attributes, 1 << 20) == 0 && pthread_setattr_default_np(&attributes) == 0;
  pthread_attr_destroy(&attributes);
  return confinement::check(is_set, "stack size");
}

outcome<void> confine_codec_thread() { return confinement::drop_capabilities().and_then(allow_codec_calls_only); }

} // namespace

outcome<void> codec_threads::start() {
  TRY(tune_memory_for_threads());
  const size_t count = data_thread_count();
  TRY(parallel.start(count, count, confine_codec_thread));
  return serial.start(1, count, confine_codec_thread);
}

codec_threads& codecs() {
  static auto* const threads = new codec_threads;
  return *threads;
}

} // namespace troupe::unpack
