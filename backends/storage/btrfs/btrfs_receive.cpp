#include "backends/storage/btrfs/btrfs_streams.hpp"

#include "backends/storage/btrfs/btrfs_subvolumes.hpp"
#include "backends/storage/pool_layout.hpp"
#include "backends/transfer/received_volume.hpp"
#include "messages/file_cow.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"

#include <cerrno>
#include <fcntl.h>
#include <filesystem>
#include <unistd.h>

namespace troupe {
namespace {

constexpr int stream_at = 3, tree_at = 5, base_at = 6; // the helper's descriptors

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

// The new volume begins as a snapshot of its base.
outcome<void> begin_as(const std::string& base, const std::string& directory) {
  auto slash = directory.rfind('/');
  auto above = open_directory(directory.substr(0, slash));
  auto made = open_directory(directory), from = open_directory(base);
  for (auto* each : {&above, &made, &from})
    if (!*each) return tl::unexpected{each->error()};
  if (!delete_subvolume(above->get(), directory.c_str() + slash + 1, made->get()))
    return fail_errno(errno, "Cannot replace the subvolume at " + directory + " with a snapshot");
  return make_snapshot(from->get(), directory);
}

class btrfs_series final : public stream_series {
public:
  btrfs_series(storage_driver& driver, uint64_t bytes_max, bool machine)
      : driver_{driver}, bytes_max_{bytes_max}, machine_{machine} {}

  outcome<std::optional<std::string>> receive(stream_input stream, const volume_id& into, const progress_sink& progress,
                                              const cancel_token* stop) override {
    std::optional<std::string> id, description;
    auto fill = [&](const std::string& directory) -> outcome<void> {
      auto found = TRY(read_stream(std::move(stream), directory, progress, stop));
      id = std::move(found);
      auto settled = TRY(settle_received(directory, machine_));
      description = std::move(settled);
      return {};
    };
    TRY(driver_.fill_volume(into, fill));
    if (!id) return fail(fault::already_exists, "The volume " + into.kind + '/' + into.name + " already exists");
    auto base = TRY(driver_.use(into));
    last_ = received{std::move(base), std::move(*id)};
    return description;
  }

private:
  struct received {
    root_mount volume;
    std::string id; // as the stream told it
  };

  // Returns the id of what has come.
  outcome<std::string> read_stream(stream_input stream, const std::string& directory, const progress_sink& progress,
                                   const cancel_token* stop) {
    if (last_) TRY(begin_as(last_->volume.path, directory));
    if (auto volume = open_directory(directory); volume && machine_ && !last_)
      turn_off_cow(volume->get()); // for the disk that is made in it
    auto what = TRY(order_of(std::move(stream), directory, bytes_max_));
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
  const uint64_t bytes_max_;
  const bool machine_;
  std::optional<received> last_;
};

} // namespace

std::unique_ptr<stream_series> btrfs_streams::receive(uint64_t bytes_max, bool machine) {
  return std::make_unique<btrfs_series>(driver_, bytes_max, machine);
}

} // namespace troupe
