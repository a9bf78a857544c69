#pragma once

#include "backends/web/web_transfer.hpp"
#include "messages/unique_fd.hpp"

#include <list>
#include <memory>
#include <mutex>

namespace troupe {

/// The product lists that simplestreams servers have sent lately. They are kept in unnamed files, not in memory, and
/// are gone when the daemon ends. Any thread may call.
class list_cache {
public:
  /// The size limit of one list, uncompressed. The largest public list has about 25 MB.
  static constexpr uint64_t list_bytes_max = 128 << 20;

  struct list {
    unique_fd file;
    uint64_t size = 0;
    std::string condition; // request header that asks for the list only if it has changed; may be empty

    /// Calls `use` with the text, which is valid only during the call.
    outcome<void> read(const std::function<void(std::string_view)>& use) const;
  };
  using list_ptr = std::shared_ptr<const list>;

  explicit list_cache(std::string directory) : directory_{std::move(directory)} {}

  /// The list, if its server has confirmed it lately and had the same `index` then; else null.
  list_ptr recent(const std::string& url, const web_route& by, std::string_view index);
  /// Asks the server, which sends the list only if the kept one is outdated. Blocks while bytes arrive.
  outcome<list_ptr> fetch(const std::string& url, const web_route& by, std::string_view index,
                          const cancel_token& stop);
  /// From now on no list is recent until its server has confirmed it.
  void expire();

private:
  struct entry {
    std::string key, index_sum;
    std::chrono::steady_clock::time_point recent_until;
    list_ptr content;
  };
  entry find(const std::string& key);
  void keep(entry newest);

  const std::string directory_;
  std::mutex lock_;
  std::list<entry> entries_; // the last one that was confirmed comes first
};

} // namespace troupe
