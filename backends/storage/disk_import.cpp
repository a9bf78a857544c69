#include "backends/storage/disk_import.hpp"

#include "backends/storage/pool_layout.hpp"
#include "backends/storage/root_disk.hpp"
#include "backends/storage/tree.hpp"

#include <cerrno>
#include <sys/stat.h>
#include <unistd.h>

namespace troupe {
namespace {

constexpr off_t iso_sector = 2048;

outcome<void> fill(const std::string& directory, const unique_fd& file) {
  auto volume = open_directory(directory);
  if (!volume) return tl::unexpected{volume.error()};
  auto disk = make_root_disk(volume->get());
  if (!disk) return tl::unexpected{disk.error()};
  if (auto copied = copy_content(file.get(), disk->get()); !copied) return copied;
  struct stat facts {};
  if (fstat(disk->get(), &facts) != 0 ||
      ftruncate(disk->get(), (facts.st_size + iso_sector - 1) / iso_sector * iso_sector) != 0)
    return fail_errno(errno, "Cannot size the disk of the volume");
  return {};
}

} // namespace

outcome<void> import_disk(storage_driver& driver, const volume_id& id, const unique_fd& file) {
  struct stat facts {};
  if (!file || fstat(file.get(), &facts) != 0 || facts.st_size == 0)
    return fail(fault::invalid, "The file to import is empty");
  return driver.fill_volume(id, [&file](const std::string& directory) { return fill(directory, file); });
}

} // namespace troupe
