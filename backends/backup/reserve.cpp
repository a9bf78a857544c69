#include "backends/backup/reserve.hpp"

#include "backends/storage/run_program.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/uuid.hpp"

#include <filesystem>
#include <random>
#include <sys/statvfs.h>

namespace troupe {
namespace {

constexpr const char* reserve_file = "/troupe-reserve";

// A file system may compress zeros.
outcome<void> write_noise(const unique_fd& file, uint64_t bytes, const cancel_token& stop) {
  constexpr size_t block_bytes = 64 << 10;
  std::mt19937_64 noise{random_number()};
  std::vector<uint64_t> block(block_bytes / sizeof(uint64_t));
  for (uint64_t done = 0; done < bytes; done += block_bytes) {
    if (stop.cancelled()) return fail(fault::cancelled, "The operation was cancelled");
    std::ranges::generate(block, std::ref(noise));
    TRY(write_all(file.get(), {reinterpret_cast<const char*>(block.data()), block_bytes}, "the reserve"));
  }
  return {};
}

outcome<void> keep_in_directory(const std::string& directory, uint64_t bytes, const cancel_token& stop) {
  constexpr uint64_t share = 8;
  struct statvfs space {};
  if (statvfs(directory.c_str(), &space) != 0) return fail_errno(errno, "Cannot read " + directory);
  auto file = TRY(open_path(directory + reserve_file, O_WRONLY | O_CREAT | O_NOFOLLOW));
  auto has = static_cast<uint64_t>(lseek(file.get(), 0, SEEK_END));
  bytes = std::min(bytes, (space.f_bavail * space.f_frsize + has) / share);
  if (has >= bytes || fallocate(file.get(), 0, 0, static_cast<off_t>(bytes)) == 0) return {};
  return write_noise(file, bytes - has, stop);
}

/// Runs a command of OpenSSH's sftp on the reserve. The location is sftp:HOST:PATH or sftp://HOST:PORT/PATH.
outcome<void> run_sftp(const restic_repository& repository, const std::string& command) {
  std::string location{get(repository.environment, "RESTIC_REPOSITORY")};
  bool is_url = location.starts_with("sftp://");
  auto start = std::string_view{is_url ? "sftp://" : "sftp:"}.size(), end = location.find(is_url ? '/' : ':', start);
  std::string path = location.substr(end + 1).starts_with('/') ? "" : "./";
  for (char c : location.substr(end + 1) + reserve_file)
    path.append(std::string_view{" \t\"'\\#"}.find(c) == std::string_view::npos ? "" : "\\").push_back(c);
  auto batch = TRY(memory_file(command + ' ' + path + '\n'));
  auto host = is_url ? location.substr(0, end) : location.substr(start, end - start);
  bool is_direct = !repository.sftp_command.empty();
  return run_program({"sftp", "-b", "-", is_direct ? "-D" : "--", is_direct ? repository.sftp_command : host},
                     {.kept_open = batch.get()})
      .map([](auto&&) {});
}

} // namespace

outcome<void> keep_reserve(const restic_repository& repository, uint64_t bytes, const cancel_token& stop) {
  std::string location{get(repository.environment, "RESTIC_REPOSITORY")};
  if (bytes == 0) return {};
  if (location.starts_with('/')) return keep_in_directory(location, bytes, stop);
  if (!location.starts_with("sftp:") || run_sftp(repository, "ls")) return {};
  auto noise = TRY(open_path(repository.cache, O_TMPFILE | O_RDWR));
  TRY(write_noise(noise, bytes, stop));
  return run_sftp(repository, "put /proc/" + std::to_string(getpid()) + "/fd/" + std::to_string(noise.get()));
}

outcome<void> release_reserve(const restic_repository& repository, const cancel_token&) {
  std::string location{get(repository.environment, "RESTIC_REPOSITORY")};
  if (location.starts_with("sftp:")) return run_sftp(repository, "-rm"); // it may be missing
  if (!location.starts_with('/') || unlink((location + reserve_file).c_str()) == 0 || errno == ENOENT) return {};
  return fail_errno(errno, "Cannot remove the reserve");
}

} // namespace troupe
