#include "runtime/memory.hpp"

#include <link.h>
#include <malloc.h>
#include <mutex>
#include <sys/mman.h>
#include <unistd.h>

namespace troupe {

namespace {

constexpr int idle_trim_bytes = 128 << 10, busy_trim_bytes = 8 << 20;
constexpr int idle_mmap_bytes = 128 << 10, busy_mmap_bytes = 256 << 10;

void count_streams(int change) {
  static std::mutex lock;
  static int streams = 0;
  std::lock_guard guard{lock};
  bool was_busy = streams > 0, is_busy = (streams += change) > 0;
  if (is_busy == was_busy) return;
  ::mallopt(M_TRIM_THRESHOLD, is_busy ? busy_trim_bytes : idle_trim_bytes);
  ::mallopt(M_MMAP_THRESHOLD, is_busy ? busy_mmap_bytes : idle_mmap_bytes);
}

} // namespace

streaming_heap::streaming_heap() { count_streams(1); }
streaming_heap::~streaming_heap() { count_streams(-1); }

void tune_allocator() {
  // An arena per thread would keep what its thread freed; threads here mostly wait, so they hardly compete for two.
  ::mallopt(M_ARENA_MAX, 2);
  // Fixed, because glibc otherwise raises both after the first big block is freed, and then hardly gives back anything.
  ::mallopt(M_MMAP_THRESHOLD, idle_mmap_bytes);
  ::mallopt(M_TRIM_THRESHOLD, idle_trim_bytes);
}

void drop_start_pages() {
  ::malloc_trim(0);
  ::dl_iterate_phdr(
      [](dl_phdr_info* object, size_t, void*) {
        auto page = static_cast<uintptr_t>(::sysconf(_SC_PAGESIZE));
        for (const auto* part = object->dlpi_phdr; part != object->dlpi_phdr + object->dlpi_phnum; ++part) {
          if (part->p_type != PT_LOAD || (part->p_flags & PF_W) != 0) continue;
          auto first = (object->dlpi_addr + part->p_vaddr) & ~(page - 1);
          auto end = object->dlpi_addr + part->p_vaddr + part->p_memsz;
          // NOLINTNEXTLINE(performance-no-int-to-ptr): the loader states addresses as numbers
          static_cast<void>(::madvise(reinterpret_cast<void*>(first), end - first, MADV_DONTNEED));
        }
        return 0;
      },
      nullptr);
}

} // namespace troupe
