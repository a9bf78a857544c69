#include "backends/transfer/helper/unfinished_file.hpp"

#include "messages/try.hpp"
#include "runtime/base/io.hpp"

#include <filesystem>
#include <vector>

namespace troupe::transfer {
namespace {

namespace fs = std::filesystem;

// Holes stay holes.
outcome<void> append_rest(const fs::path& old, const fs::path& unfinished) {
  auto from = TRY(open_path(old, O_RDONLY | O_NOFOLLOW));
  auto into = TRY(open_path(unfinished, O_WRONLY | O_NOFOLLOW));
  auto size = lseek(from.get(), 0, SEEK_END), at = lseek(into.get(), 0, SEEK_END);
  if (at >= size) return {};
  while ((at = lseek(from.get(), at, SEEK_DATA)) >= 0) {
    auto to = at;
    auto bytes = static_cast<size_t>(lseek(from.get(), at, SEEK_HOLE) - at);
    if (copy_file_range(from.get(), &at, into.get(), &to, bytes, 0) <= 0)
      return fail_errno(errno, "Cannot complete an unfinished file");
  }
  return ftruncate(into.get(), size) == 0 ? outcome<void>{} : fail_errno(errno, "Cannot complete an unfinished file");
}

} // namespace

outcome<void> place_unfinished_files(std::string_view directory_name) try {
  std::vector<fs::path> found;
  for (auto& entry : fs::recursive_directory_iterator{"."})
    if (entry.path().parent_path().filename() == directory_name && fs::is_regular_file(entry.symlink_status()))
      found.push_back(entry.path());
  for (auto& file : found) {
    auto place = file.parent_path().parent_path() / file.filename();
    if (fs::is_regular_file(fs::symlink_status(place))) TRY(append_rest(place, file));
    fs::rename(file, place);
  }
  return {};
} catch (const fs::filesystem_error& problem) {
  return fail_errno(problem.code().value(), "Cannot keep an unfinished file");
}

} // namespace troupe::transfer
