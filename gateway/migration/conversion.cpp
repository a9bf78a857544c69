#include "gateway/migration/conversion.hpp"

#include "actors/storage/pools.hpp"
#include "actors/storage/volume_options.hpp"
#include "actors/storage/volume_owner.hpp"
#include "backends/image/disk_convert.hpp"
#include "backends/image/helper_call.hpp"
#include "backends/image/unpack_rules.hpp"
#include "backends/storage/root_disk.hpp"
#include "backends/storage/tree.hpp"
#include "backends/transfer/received_volume.hpp"
#include "gateway/migration/rsync_session.hpp"
#include "messages/try.hpp"
#include "runtime/base/disk_magic.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/text.hpp"
#include "runtime/base/truncation.hpp"
#include "runtime/base/uuid.hpp"

namespace troupe {
namespace {

/// The converter needs files with names.
struct spooled_disk {
  explicit spooled_disk(const std::string& spool) : path{spool + "/disk." + make_uuid_v4()} {}
  spooled_disk(const spooled_disk&) = delete;
  ~spooled_disk() { unlink(path.c_str()); }
  outcome<unique_fd> create() const { return open_path(path, O_RDWR | O_CREAT | O_EXCL); }
  const std::string path;
};

class spooled_bytes : public byte_source {
public:
  explicit spooled_bytes(const unique_fd& file) : file_{file} {}
  uint64_t size() const override { return size_; }
  outcome<std::string_view> read(uint64_t offset, size_t bytes) override {
    buffer_.assign(bytes, '\0');
    if (pread(file_.get(), buffer_.data(), bytes, static_cast<off_t>(offset)) < 0)
      return fail_errno(errno, "Cannot read the upload");
    return buffer_;
  }

private:
  const unique_fd& file_;
  uint64_t size_ = disk_size(file_).value_or(0);
  std::string buffer_;
};

struct disk_upload {
  message_channel& from;
  std::function<void(uint64_t)> moved;
  uint64_t bytes_max;
  uint64_t announced; // 0: unknown

  // Without an announced size, only the end mark shows that it is complete.
  outcome<void> receive(const unique_fd& into) const {
    uint64_t size = 0;
    while (announced == 0 || size < announced) {
      auto piece = TRY(from.receive(silence_max));
      if (piece.ends_part()) break;
      if (size + piece.data.size() > bytes_max)
        return fail(fault::too_large, "The upload does not fit into the root disk's size");
      TRY(write_nonzero(into.get(), piece.data, size));
      size += piece.data.size();
      moved(piece.data.size());
    }
    if (size == 0 || (announced > 0 && size != announced))
      return fail(fault::invalid,
                  "The upload has " + std::to_string(size) + " bytes, which differs from source_disk_size");
    return ftruncate(into.get(), static_cast<off_t>(size)) == 0 ? outcome<void>{}
                                                                : fail_errno(errno, "Cannot store the upload");
  }
};

outcome<void> fill_converted(new_volume& into, const disk_upload& upload, bool converts, const std::string& spool) {
  spooled_disk uploaded{spool}, converted{spool};
  auto disk = TRY(uploaded.create());
  TRY(upload.receive(disk));
  const std::string name = "The disk image";
  spooled_bytes image{disk};
  std::string format{disk_format_of(TRY(image.read(0, disk_magic_bytes)))};
  if (format.empty()) return fail(fault::invalid, "The disk image is compressed; unpack it first");
  if (format != "raw") {
    if (!converts)
      return fail(fault::invalid, "The disk image has the format " + format + "; add the conversion option format");
    TRY(check_image_is_whole(image, name));
    TRY(check_image_tables(image, name));
    disk = TRY(converted.create());
    auto source = TRY(open_path(uploaded.path, O_RDONLY));
    auto program = TRY(helper_program("troupe-convert"));
    TRY(convert_disk(source, disk, {program, format, "raw", upload.bytes_max}, {}, nullptr));
  }
  spooled_bytes raw{disk};
  TRY(check_disk_layout(raw, name));
  auto target = TRY(into.create_disk((TRY(disk_size(disk)) + 511) / 512 * 512));
  return copy_disk(disk, target);
}

} // namespace

outcome<void> receive_conversion(const services& with, transfer_link& from, storage_driver& driver, const step_act& act,
                                 const std::string& rsync, const transfer_progress& progress) {
  auto volume = volume_named(act.arg("volume"));
  auto request = volume_request_of(act.step());
  request.is_vm = volume.kind == "virtual-machines";
  auto moved = [&](uint64_t bytes) { progress(std::string{act.arg("name")}, bytes); };
  auto fill = [&](new_volume& into) -> outcome<void> {
    disk_upload upload{from.data(), moved, request.size > 0 ? request.size : unpack_limits{}.disk_max,
                       parse_number<uint64_t>(act.arg("upload_size")).value_or(0)};
    if (request.is_vm) return fill_converted(into, upload, act.arg("conversion") == "format", with.dir.spool);
    rsync_session session{rsync, rsync_features{.compress = true, .links_and_acls = false}.options(),
                          moved}; // those of lxd-migrate
    TRY(session.run(rsync_session::way::receive, TRY(open_path(into.directory(), O_RDONLY | O_DIRECTORY)),
                    from.data()));
    return settle_received(into.directory(), backup_kind::container, "[]").map([](auto&&) {});
  };
  TRY(take_name({with.db, std::string{act.arg("pool")}, driver, act.operation()}, volume,
                [&](const volume_id& id) { return driver.fill_volume(id, fill, request); }));
  if (request.size == 0) return {};
  if (!request.is_vm && TRY(driver.usage(volume)) > request.size)
    return fail(fault::too_large, "The upload does not fit into the root disk's size");
  return driver.limit_volume(volume, request.size);
}

} // namespace troupe
