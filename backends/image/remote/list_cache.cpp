#include "backends/image/remote/list_cache.hpp"

#include "backends/image/image_files.hpp"
#include "backends/image/remote/file_fetch.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/sha256.hpp"

#include <cerrno>
#include <malloc.h>
#include <sys/mman.h>
#include <unistd.h>

namespace troupe {
namespace {

constexpr std::chrono::minutes recent_for{15};
constexpr size_t kept_lists_max = 16;
constexpr uint64_t kept_bytes_max = 2 * list_cache::list_bytes_max;

// A list is shared only between callers with the same route: a tenant must not get what a redirect led an
// administrator to.
std::string key_of_list(const std::string& url, const web_route& by) {
  auto out = url + '\0' + by.certificate + '\0' + by.https_proxy + '\0' + (by.public_only ? "public" : "");
  for (auto& host : by.known_hosts) (out += '\0') += host;
  return out;
}

// A modification time of the current second proves nothing: the file can change again within it.
std::string condition_for(const web_reply& reply) {
  if (auto etag = get(reply.headers, "etag"); !etag.empty()) return "If-None-Match: " + std::string{etag};
  auto modified = get(reply.headers, "last-modified");
  return modified.empty() || modified == get(reply.headers, "date") ? ""
                                                                    : "If-Modified-Since: " + std::string{modified};
}

outcome<void> append_to(list_cache::list& into, std::string_view bytes) {
  into.size += bytes.size();
  return write_all(into.file.get(), bytes, "a list of images");
}

} // namespace

outcome<void> list_cache::list::read(const std::function<void(std::string_view)>& use) const {
  if (size == 0) return use({}), outcome<void>{};
  void* at = ::mmap(nullptr, size, PROT_READ, MAP_PRIVATE, file.get(), 0);
  if (at == MAP_FAILED) return fail_errno(errno, "Cannot read a list of images");
  std::shared_ptr<void> mapped{at, [bytes = size](void* begin) { ::munmap(begin, bytes); }};
  use({static_cast<const char*>(at), size});
  ::malloc_trim(0); // parsing leaves many small free blocks, which malloc would keep
  return {};
}

list_cache::list_ptr list_cache::recent(const std::string& url, const web_route& by, std::string_view index) {
  auto kept = find(key_of_list(url, by));
  bool valid = std::chrono::steady_clock::now() < kept.recent_until && kept.index_sum == sha256_hex(index);
  return valid ? kept.content : nullptr;
}

outcome<list_cache::list_ptr> list_cache::fetch(const std::string& url, const web_route& by, std::string_view index,
                                                const cancel_token& stop) {
  auto key = key_of_list(url, by);
  auto content = find(key).content;
  auto what = text_request(url, by);
  what.bytes_max = list_bytes_max;
  if (content && !content->condition.empty()) what.headers.push_back(content->condition);
  auto file = TRY(unnamed_file(directory_));
  auto fresh = std::make_shared<list>();
  fresh->file = std::move(file);
  auto reply = transfer_web(what, {{}, [&](std::string_view bytes) { return append_to(*fresh, bytes); }}, stop);
  if (!reply) return tl::unexpected{reply.error()};
  constexpr int not_modified = 304;
  if (reply->status != not_modified || what.headers.empty()) {
    TRY(check_text_status(url, reply->status));
    fresh->condition = condition_for(*reply);
    content = std::move(fresh);
  }
  keep({std::move(key), sha256_hex(index), std::chrono::steady_clock::now() + recent_for, content});
  return content;
}

void list_cache::expire() {
  std::lock_guard held{lock_};
  for (auto& each : entries_) each.recent_until = {};
}

list_cache::entry list_cache::find(const std::string& key) {
  std::lock_guard held{lock_};
  for (auto& each : entries_)
    if (each.key == key) return each;
  return {};
}

void list_cache::keep(entry newest) {
  std::lock_guard held{lock_};
  entries_.remove_if([&](const entry& each) { return each.key == newest.key; });
  entries_.push_front(std::move(newest));
  uint64_t bytes = 0;
  for (auto& each : entries_) bytes += each.content->size;
  while (entries_.size() > kept_lists_max || bytes > kept_bytes_max) {
    bytes -= entries_.back().content->size;
    entries_.pop_back();
  }
}

} // namespace troupe
