#include "backends/storage/disk_import.hpp"

#include "backends/storage/root_disk.hpp"
#include "messages/try.hpp"

namespace troupe {

outcome<void> import_disk(storage_driver& driver, const volume_id& id, const unique_fd& file, volume_request request) {
  constexpr uint64_t iso_sector = 2048;
  auto size = file ? TRY(disk_size(file)) : 0;
  if (size == 0) return fail(fault::invalid, "The file to import is empty");
  request.is_iso = true;
  auto fill = [&](new_volume& into) -> outcome<void> {
    auto disk = TRY(into.create_disk((size + iso_sector - 1) / iso_sector * iso_sector));
    return copy_disk(file, disk);
  };
  return driver.fill_volume(id, fill, request);
}

} // namespace troupe
