#pragma once

#include "actors/operations/operations.hpp"
#include "actors/operations/saga.hpp"
#include "actors/records/records.hpp"
#include "backends/image/image_store.hpp"
#include "backends/image/remote/simplestreams.hpp"
#include "runtime/blocking_pool.hpp"

#include <atomic>

namespace troupe {

struct image_alias {
  std::string name, description;
};

/// As LXD's clients are told of a file in the making, whose size nobody knows yet.
operation_progress packed_so_far(uint64_t done, uint64_t total);

/// An upload that the gateway has spooled, or what becomes an image otherwise.
struct import_image { // -> operation_record
  std::shared_ptr<const header> head;
  std::shared_ptr<image_upload> upload;
  std::string disk_format = {}; // what the client says the root is: it is converted; empty: as images hold it
  bool is_public = false;
  config_map properties;
  std::string expected_fingerprint; // from the client, empty: any
  std::vector<std::string> profiles;
  std::vector<image_alias> aliases;
  std::string asked = {}; // the project that asks, and has the operation; empty: the header's, where the image will be
  /// Makes the file (of `upload`) and says what it is, on a blocking thread; null: it came in and is looked at.
  std::function<outcome<image_facts>(const progress_sink&, cancel_token*)> make = {};
  std::function<operation_progress(uint64_t done, uint64_t total)> tell = packed_so_far; // how far the making is
  std::optional<found_image> found = {}; // what its server has said of it; it is cached until somebody wants to keep it
  std::shared_ptr<std::atomic<uint64_t>> size = std::make_shared<std::atomic<uint64_t>>(0); // as far as it is known
};
struct delete_image { // -> operation_record
  std::shared_ptr<const header> head;
  std::string fingerprint; // or its unique beginning
  std::string asked = {};  // as of import_image
};
struct update_image { // -> operation_record
  std::string fingerprint;
  envelope<schema::ImagePut> request;
  std::string etag;
  bool patch = false;
  std::vector<std::string> given;
  std::string asked; // the project that asks
};
struct change_alias { // -> operation_record
  enum class verb : uint8_t { create, update, rename, remove };
  verb what = verb::create;
  std::shared_ptr<const header> head;
  std::string name, target, description, new_name;
  bool keep_target = false, keep_description = false; // PATCH
  std::string etag;
};

/// The operation belongs to the project that asks, also where that borrows its images: who began it listens there.
std::shared_ptr<const header> in_project_asked(const std::shared_ptr<const header>& head, const std::string& asked);

/// The full fingerprint of a unique beginning, among a project's images. Images and aliases are recorded under
/// PROJECT/…, the project being home_of(…, feature::images): who asks here has put it into the header.
outcome<std::string> full_fingerprint(const snapshot& records, std::string_view project, std::string_view beginning);

/// That an instance was made from it. Not in the image's own record: launches would wait for each other, and its ETag
/// change.
write image_used(const snapshot& records, std::string_view project, std::string_view fingerprint,
                 int64_t when = now_ns());
void forget_image_use(batch& into, std::string_view project, std::string_view fingerprint);
/// When that was last, in ns; 0: never.
int64_t image_last_used(const snapshot& records, std::string_view project, std::string_view fingerprint);

/// The IMAGES actor: image records, aliases and the files behind them. `threads`: for calls to other servers, which may
/// take hours.
caf::behavior images(caf::event_based_actor* self, services& with, blocking_pool& threads);

} // namespace troupe
