#include "backends/storage/btrfs/btrfs_streams.hpp"

#include "backends/storage/btrfs/btrfs_subvolumes.hpp"
#include "backends/storage/pool_layout.hpp"
#include "backends/storage/root_disk.hpp"
#include "backends/transfer/received_volume.hpp"
#include "backends/transfer/stream/send_stream.hpp"
#include "messages/file_cow.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"

#include <cerrno>
#include <endian.h>
#include <fcntl.h>
#include <filesystem>
#include <sys/xattr.h>
#include <unistd.h>

namespace troupe {
namespace {

constexpr int stream_at = 3, tree_at = 5, base_at = 6; // the helper's descriptors

// "OWN_UUID SENDERS_UUID". A btrfs snapshot inherits the attribute, but has another UUID.
constexpr const char* origin_attribute = "trusted.troupe.origin";

// Without the attribute, a refresh uses rsync.
void note_origin(const std::string& subvolume, const std::string& origin) {
  auto text = subvolume_uuid(subvolume) + ' ' + origin;
  static_cast<void>(lsetxattr(subvolume.c_str(), origin_attribute, text.data(), text.size(), 0));
}

outcome<helper_call::order> order_of(stream_input stream, const std::string& directory, uint64_t bytes_max) {
  auto tree = open_path(directory, O_PATH | O_DIRECTORY | O_NOFOLLOW);
  std::error_code problem;
  auto self = std::filesystem::read_symlink("/proc/self/exe", problem);
  if (!tree) return tl::unexpected{tree.error()};
  if (problem) return fail_errno(problem.value(), "Cannot find the helper programs");
  helper_call::order out;
  out.noun = "receiver";
  out.words = {self.parent_path().string() + "/troupe-receive", std::to_string(getpid()), std::to_string(bytes_max)};
  out.descriptors.push_back({std::move(stream.file), stream_at});
  out.descriptors.push_back({std::move(*tree), tree_at});
  out.input = std::move(stream.feed);
  return out;
}

// A stream in a file can be read ahead. Its first command follows the magic and the version, and starts with a length.
bool has_no_parent(const stream_input& stream) {
  constexpr off_t first_verb_at = sizeof "btrfs-stream" + 2 * sizeof(uint32_t);
  uint16_t verb = 0;
  return !stream.feed && pread(stream.file.get(), &verb, sizeof verb, first_verb_at) == sizeof verb &&
         static_cast<send_verb>(le16toh(verb)) == send_verb::subvolume;
}

class btrfs_series final : public stream_series {
public:
  btrfs_series(storage_driver& driver, series_request what) : driver_{driver}, what_{std::move(what)} {}

  outcome<std::optional<std::string>> receive(stream_input stream, stream_part, const volume_id& into,
                                              const std::string& idmap, const progress_sink& progress,
                                              const cancel_token* stop) override {
    if (has_no_parent(stream)) {
      what_.base.reset();
      last_.reset();
    }
    if (what_.base && !last_) TRY(continue_from(*what_.base, driver_.streams()->origin_of(*what_.base)));
    std::optional<std::string> description;
    outcome<std::string> id; // empty until a stream is read
    auto fill = [&](new_volume& volume) -> outcome<void> {
      id = read_stream(std::move(stream), volume.directory(), progress, stop);
      if (!id && !(what_.keeps_unfinished && what_.keeps_unfinished(id.error()))) return tl::unexpected{id.error()};
      if (layout_of(what_.kind).has_disk && !has_root_disk(volume.directory()))
        return fail(fault::invalid, "The received volume has no disk");
      description = TRY(settle_received(volume.directory(), what_.kind, idmap));
      bool is_exact_copy = id && *id == get(what_.origins, into.name) && !description; // else that file was removed
      if (is_exact_copy) note_origin(volume.directory(), *id);
      return {};
    };
    auto filled = driver_.fill_volume(into, fill, {.base = what_.base});
    if (!id) return tl::unexpected{id.error()};
    TRY(filled);
    if (id->empty())
      return fail(fault::already_exists, "The volume " + into.kind + '/' + into.name + " already exists");
    TRY(continue_from(into, std::move(*id)));
    return description;
  }

private:
  struct received {
    root_mount volume;
    std::string id; // as the stream told it
  };

  outcome<void> continue_from(volume_id base, std::string id) {
    auto volume = TRY(driver_.use(base));
    last_ = received{std::move(volume), std::move(id)};
    what_.base = std::move(base);
    return {};
  }

  // Returns the id of what has come.
  outcome<std::string> read_stream(stream_input stream, const std::string& directory, const progress_sink& progress,
                                   const cancel_token* stop) {
    if (auto volume = open_directory(directory); volume && layout_of(what_.kind).has_disk && !last_)
      turn_off_cow(volume->get()); // for the disk that is made in it
    auto what = TRY(order_of(std::move(stream), directory, what_.bytes_max));
    what.words.push_back(last_ ? last_->id : "-");
    if (last_) {
      auto base = TRY(open_path(last_->volume.path, O_PATH | O_DIRECTORY | O_NOFOLLOW));
      what.descriptors.push_back({std::move(base), base_at});
    }
    auto call = TRY(helper_call::start(std::move(what)));
    auto found = TRY(call.wait(progress, stop));
    return std::move(found.text);
  }

  storage_driver& driver_;
  series_request what_;
  std::optional<received> last_;
};

} // namespace

std::string btrfs_streams::origin_of(const volume_id& snapshot) {
  auto volume = driver_.use(snapshot);
  if (!volume || !is_fixed(*volume)) return {};
  char bytes[128];
  auto size = lgetxattr(volume->path.c_str(), origin_attribute, bytes, sizeof bytes);
  std::string_view text{bytes, static_cast<size_t>(std::max<ssize_t>(size, 0))};
  auto own = subvolume_uuid(volume->path) + ' ';
  return std::string{text.starts_with(own) ? text.substr(own.size()) : ""};
}

std::unique_ptr<stream_series> btrfs_streams::receive(series_request what) {
  return std::make_unique<btrfs_series>(driver_, std::move(what));
}

} // namespace troupe
