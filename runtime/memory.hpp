#pragma once

namespace troupe {

/// Makes malloc give memory back: few arenas, big blocks mapped one by one. Call first in main, before any thread
/// starts.
void tune_allocator();

/// Gives back what only past work used: freed heap, and the pages of programs and libraries that nobody writes. Those
/// needed again come back from the page cache one fault at a time. Any thread, at any time.
void drop_start_pages();

/// While one exists, the heap keeps some MiB of freed memory. A stream would else fault in new pages for each block.
class streaming_heap {
public:
  streaming_heap();
  streaming_heap(const streaming_heap&) = delete;
  ~streaming_heap();
};

} // namespace troupe
