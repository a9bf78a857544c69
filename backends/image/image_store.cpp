#include "backends/image/image_store.hpp"

#include "backends/host/replace_file.hpp"
#include "backends/image/disk_convert.hpp"
#include "backends/image/helper_call.hpp"
#include "backends/image/image_files.hpp"
#include "backends/image/image_format.hpp"
#include "backends/image/oci/image_config.hpp"
#include "backends/image/qcow2_header.hpp"
#include "backends/image/volume_metadata.hpp"
#include "backends/storage/root_disk.hpp"
#include "backends/storage/writeback.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/sha256.hpp"

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <dirent.h>
#include <fcntl.h>
#include <filesystem>
#include <memory>
#include <sys/stat.h>
#include <unistd.h>

namespace troupe {
namespace {

constexpr std::string_view root_suffix = ".rootfs";
constexpr size_t hash_block = 1 << 20;
constexpr const char* packed_disk = ".root.qcow2"; // in a volume while it is converted

outcome<image_format> format_in(const unique_fd& file) {
  char head[format_head_size];
  auto n = TRY(read_at(file, 0, head, sizeof head));
  return format_of({head, n});
}

outcome<void> add_file(sha256_sum& sum, const unique_fd& file, uint64_t base, uint64_t total,
                       const progress_sink& progress, const cancel_token* stop) {
  std::vector<char> block(hash_block);
  for (uint64_t offset = 0;;) {
    auto n = TRY(read_at(file, offset, block.data(), block.size()));
    if (n == 0) return {};
    if (stop && stop->cancelled()) return fail(fault::cancelled, "Reading the image was cancelled");
    sum.add({block.data(), n});
    offset += n;
    if (progress) progress(std::min(base + offset, total), total);
  }
}

outcome<std::string> fingerprint_of(const image_upload& upload, uint64_t total, const progress_sink& progress,
                                    const cancel_token* stop) {
  sha256_sum sum;
  TRY(add_file(sum, upload.metadata, 0, total, progress, stop));
  if (upload.rootfs) TRY(add_file(sum, upload.rootfs, TRY(size_of(upload.metadata)), total, progress, stop));
  return sum.hex();
}

outcome<disk_facts> judge_file(const unique_fd& file, uint64_t size_max) {
  char head[qcow2_head_size];
  auto size = TRY(size_of(file));
  auto n = TRY(read_at(file, 0, head, sizeof head));
  return judge_disk({head, n}, size, size_max);
}

/// What can be said without reading an archive: whether the second file is a disk, and then its size.
outcome<uint64_t> check_formats(const image_upload& upload, uint64_t disk_max) {
  auto first = TRY(format_in(upload.metadata));
  if (!is_tar(first))
    return fail(fault::invalid, upload.rootfs ? "The metadata of the image is not a tarball"
                                              : "The file is not an image: it is not a tarball");
  if (!upload.rootfs) return 0;
  auto second = TRY(format_in(upload.rootfs));
  if (second == image_format::unknown)
    return fail(fault::invalid, "The root file system of the image is neither a squashfs, a tarball nor a qcow2 disk; "
                                "\"troupe image import\" converts others");
  if (second != image_format::qcow2) return 0;
  auto disk = judge_file(upload.rootfs, disk_max);
  return disk ? outcome<uint64_t>{disk->size} : tl::unexpected{disk.error()};
}

outcome<unique_fd> open_disk(const unique_fd& volume) {
  unique_fd fd{openat(volume.get(), root_disk_name, O_RDONLY | O_NOFOLLOW | O_CLOEXEC)};
  if (!fd) return fail_errno(errno, "Cannot open the disk of the image");
  return fd;
}

outcome<void> sync(const unique_fd& fd, const std::string& what) {
  if (fsync(fd.get()) != 0) return fail_errno(errno, "Cannot write " + what + " to disk");
  return {};
}

/// Names `file`, whose content is on disk first: a name in the store always means a whole file.
outcome<void> link_file(const unique_fd& directory, const std::string& path, const unique_fd& file,
                        const std::string& name) {
  auto wanted = TRY(size_of(file));
  struct stat there {};
  if (fstatat(directory.get(), name.c_str(), &there, AT_SYMLINK_NOFOLLOW) == 0) {
    if (static_cast<uint64_t>(there.st_size) == wanted) return {};
    // One file and two files can have the same sum, when the one is both joined.
    return fail(fault::already_exists,
                "An image with the fingerprint " + name.substr(0, 64) + " but different files is already stored");
  }
  if (fchmod(file.get(), 0600) != 0) return fail_errno(errno, "Cannot set the mode of image file " + name);
  TRY(sync(file, name));
  const auto self = "/proc/self/fd/" + std::to_string(file.get());
  if (linkat(AT_FDCWD, self.c_str(), directory.get(), name.c_str(), AT_SYMLINK_FOLLOW) == 0 || errno == EEXIST)
    return {};
  if (errno != EXDEV && errno != ENOENT) return fail_errno(errno, "Cannot store image file " + name);
  // Spooled on another file system, or not linkable.
  auto copy = TRY(unnamed_file(path));
  TRY(copy_range(file, 0, wanted, copy));
  TRY(sync(copy, name));
  const auto copied = "/proc/self/fd/" + std::to_string(copy.get());
  if (linkat(AT_FDCWD, copied.c_str(), directory.get(), name.c_str(), AT_SYMLINK_FOLLOW) != 0 && errno != EEXIST)
    return fail_errno(errno, "Cannot store image file " + name);
  return {};
}

outcome<void> remove_file(const unique_fd& directory, const std::string& name) {
  if (unlinkat(directory.get(), name.c_str(), 0) != 0 && errno != ENOENT)
    return fail_errno(errno, "Cannot remove image file " + name);
  return {};
}

outcome<message<schema::ImageMetadata>> metadata_in(const oci::image_archive& archive, const unique_fd& file) {
  return oci::metadata_of(TRY(archive.read_config(file.get())), archive.digest);
}

outcome<void> verify_layers(const oci::image_archive& archive, const unique_fd& file, const cancel_token* stop) {
  return archive.verify(file.get(), [stop](uint64_t) {
    return stop && stop->cancelled() ? fail(fault::cancelled, "Reading the image was cancelled") : outcome<void>{};
  });
}

outcome<image_facts> inspect_layers(const std::string& unpacker, const oci::image_archive& archive,
                                    const unique_fd& file, const progress_sink& progress, const cancel_token* stop) {
  auto check = TRY(start_unpacker(unpacker, {file.get()}, -1, archive));
  start_writeback(file.get());
  TRY(verify_layers(archive, file, stop));
  TRY(check.wait(progress, stop));
  auto metadata = TRY(metadata_in(archive, file));
  return image_facts{.fingerprint = archive.digest, .size = archive.size, .metadata = metadata};
}

outcome<void> write_metadata_of(const oci::image_archive& archive, const unique_fd& file,
                                const std::string& volume_dir) {
  auto metadata = TRY(metadata_in(archive, file));
  return TRY(volume_metadata::open({.path = volume_dir})).replace(metadata, nullptr);
}

struct close_listing {
  void operator()(DIR* entries) const { closedir(entries); }
};

tl::unexpected<error> bad_fingerprint() {
  return fail(fault::invalid, "An image fingerprint is 64 hexadecimal digits");
}

} // namespace

image_store::image_store(std::string directory, std::string unpack_program, uint64_t disk_max)
    : locate_{[fixed = files_directory{std::move(directory)}] { return fixed; }}, unpack_program_{std::move(
                                                                                      unpack_program)},
      convert_program_{std::filesystem::path{unpack_program_}.replace_filename("troupe-convert")}, disk_max_{disk_max} {
}

outcome<image_facts> image_store::inspect(const image_upload& upload, const progress_sink& progress,
                                          const cancel_token* stop) {
  if (auto layered = TRY(oci::image_archive::of_file(upload.metadata.get())); layered && !upload.rootfs)
    return inspect_layers(unpack_program_, *layered, upload.metadata, progress, stop);
  image_facts out;
  out.split = static_cast<bool>(upload.rootfs);
  auto disk_size = TRY(check_formats(upload, disk_max_));
  auto first = size_of(upload.metadata);
  auto second = out.split ? size_of(upload.rootfs) : outcome<uint64_t>{0};
  if (!first) return tl::unexpected{first.error()};
  if (!second) return tl::unexpected{second.error()};
  out.size = *first + *second;

  // The helper reads the archives while this thread hashes them; each is half of the progress.
  std::vector<int> archives{upload.metadata.get()};
  if (out.split) archives.push_back(upload.rootfs.get());
  auto check = TRY(start_unpacker(unpack_program_, archives, -1));
  auto half = [&](uint64_t base) {
    return [&, base](uint64_t done, uint64_t) {
      if (progress) progress(base + done / 2, out.size);
    };
  };
  for (int each : archives) start_writeback(each);
  out.fingerprint =
      upload.fingerprint.empty() ? TRY(fingerprint_of(upload, out.size, half(0), stop)) : upload.fingerprint;
  auto found = TRY(check.wait(half(out.size / 2), stop));
  out.virtual_machine = found.virtual_machine;
  out.disk_size = out.split ? disk_size : found.disk_size;
  if (out.disk_size > disk_max_)
    return fail(fault::too_large, "The disk of the image has " + std::to_string(out.disk_size) +
                                      " bytes, more than the " + std::to_string(disk_max_) + " that are allowed");
  auto metadata = TRY(parse_metadata(found.text));
  out.metadata = std::move(metadata);
  if (progress) progress(out.size, out.size);
  return out;
}

outcome<void> image_store::keep(const image_upload& upload, const image_facts& facts) {
  if (!is_fingerprint(facts.fingerprint)) return bad_fingerprint();
  std::lock_guard lock{files_};
  auto place = TRY(locate_());
  auto directory = TRY(open_own_folder(place.path));
  // The metadata file comes last: its presence means that the image is whole.
  if (facts.split) {
    TRY(link_file(directory, place.path, upload.rootfs, facts.fingerprint + std::string{root_suffix}));
    TRY(sync_folder(directory.get(), place.path));
  }
  TRY(link_file(directory, place.path, upload.metadata, facts.fingerprint));
  return sync_folder(directory.get(), place.path);
}

outcome<void> image_store::forget(const std::string& fingerprint) {
  if (!is_fingerprint(fingerprint)) return bad_fingerprint();
  std::lock_guard lock{files_};
  auto place = TRY(locate_());
  auto directory = open_path(place.path, O_RDONLY | O_DIRECTORY);
  if (!directory)
    return directory.error().code == fault::not_found ? outcome<void>{} : tl::unexpected{directory.error()};
  for (const auto& name : {fingerprint, fingerprint + std::string{root_suffix}}) {
    TRY(remove_file(*directory, name));
    TRY(sync_folder(directory->get(), place.path));
  }
  return {};
}

outcome<std::vector<unique_fd>> image_store::open(const std::string& fingerprint, bool split) {
  if (!is_fingerprint(fingerprint)) return bad_fingerprint();
  auto place = TRY(locate_());
  auto directory = TRY(open_path(place.path, O_RDONLY | O_DIRECTORY));
  std::vector<unique_fd> out;
  for (const auto& name : {fingerprint, fingerprint + std::string{root_suffix}}) {
    if (!out.empty() && !split) break;
    unique_fd file{openat(directory.get(), name.c_str(), O_RDONLY | O_NOFOLLOW | O_CLOEXEC)};
    if (!file) return fail_errno(errno, "Cannot open image file " + name);
    out.push_back(std::move(file));
  }
  return out;
}

outcome<std::string> image_store::extension(const unique_fd& file) {
  auto format = TRY(format_in(file));
  if (format == image_format::unknown) return fail(fault::corrupt, "The stored image file has an unknown format");
  return std::string{extension_of(format)};
}

outcome<void> image_store::unpack(const std::string& fingerprint, bool split, const std::string& volume_dir,
                                  const progress_sink& progress, const cancel_token* stop, const skip_sink& skipped) {
  auto files = TRY(open(fingerprint, split));
  unique_fd target{::open(volume_dir.c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC)};
  if (!target) return fail_errno(errno, "Cannot open " + volume_dir);
  std::vector<int> archives;
  archives.reserve(files.size());
  for (const auto& file : files) archives.push_back(file.get());
  auto format = TRY(split ? format_in(files.back()) : outcome<image_format>{image_format::unknown});
  const bool apart = format == image_format::qcow2; // then all the work is in the disk
  auto layered = TRY(oci::image_archive::of_file(archives.front()));
  auto call = TRY(start_unpacker(unpack_program_, archives, target.get(), layered));
  if (layered) TRY(verify_layers(*layered, files.front(), stop)); // an uncompressed layer has no checksum of its own
  auto done = TRY(call.wait(apart ? nullptr : progress, stop));
  if (skipped && !done.skipped.empty()) skipped(done.skipped);
  if (layered) return write_metadata_of(*layered, files.front(), volume_dir);
  if (!done.virtual_machine) return {};
  if (unlinkat(target.get(), "rootfs", AT_REMOVEDIR) != 0 && errno != ENOENT)
    return fail_errno(errno, "Cannot remove the empty rootfs of " + volume_dir);
  auto disk = TRY(apart ? outcome<unique_fd>{std::move(files.back())} : open_disk(target));
  auto facts = TRY(judge_file(disk, disk_max_));
  if (!facts.qcow2) return {};
  return convert(disk, facts.size, target, progress, stop);
}

/// A root.img that is there is the disk itself, from a unified image: it gives way.
outcome<void> image_store::convert(const unique_fd& disk, uint64_t size, const unique_fd& volume,
                                   const progress_sink& progress, const cancel_token* stop) {
  const int at = volume.get();
  if (renameat2(at, root_disk_name, at, packed_disk, RENAME_NOREPLACE) != 0 && errno != ENOENT)
    return fail_errno(errno, "Cannot replace the disk of a volume");
  auto made = TRY(make_root_disk(at));
  const uint64_t whole = (size + 511) / 512 * 512;
  auto done = convert_disk(disk, made, {convert_program_, "qcow2", "raw", whole}, progress, stop);
  if (!done) static_cast<void>(unlinkat(at, root_disk_name, 0));
  if (unlinkat(at, packed_disk, 0) != 0 && errno != ENOENT && done)
    return fail_errno(errno, "Cannot remove the packed disk of a volume");
  return done;
}

outcome<std::vector<std::string>> image_store::list() {
  std::lock_guard lock{files_};
  auto place = TRY(locate_());
  auto directory = open_path(place.path, O_RDONLY | O_DIRECTORY);
  if (!directory && directory.error().code == fault::not_found) return std::vector<std::string>{};
  if (!directory) return tl::unexpected{directory.error()};
  std::unique_ptr<DIR, close_listing> entries{fdopendir(fcntl(directory->get(), F_DUPFD_CLOEXEC, 3))};
  if (!entries) return fail_errno(errno, "Cannot list " + place.path);
  std::vector<std::string> whole, halves;
  while (const auto* entry = readdir(entries.get())) {
    std::string_view name{entry->d_name};
    if (is_fingerprint(name)) whole.emplace_back(name);
    if (name.ends_with(root_suffix) && is_fingerprint(name.substr(0, 64))) halves.emplace_back(name.substr(0, 64));
  }
  std::sort(whole.begin(), whole.end());
  // A root file system alone is what a crash inside keep or forget leaves.
  for (const auto& half : halves)
    if (!std::binary_search(whole.begin(), whole.end(), half))
      TRY(remove_file(*directory, half + std::string{root_suffix}));
  return whole;
}

} // namespace troupe
