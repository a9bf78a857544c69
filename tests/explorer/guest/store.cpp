#include "tests/explorer/guest/store.hpp"

#include "tests/explorer/guest/report.hpp"
#include "tests/explorer/guest/tree.hpp"

#include <array>
#include <cerrno>
#include <cstdio>
#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <tuple>
#include <unistd.h>

namespace guest {
namespace {

constexpr std::size_t record_size = 25;
constexpr unsigned records_per_edit = 16;
constexpr unsigned refused_locks_until_report = 6; // a guest needs a moment to notice that a disk was detached

std::string next_segment(const std::string& run) {
  static unsigned count = 0;
  std::array<char, 16> serial{};
  std::ignore = snprintf(serial.data(), serial.size(), ".%04x", ++count);
  return run + serial.data();
}

bool write_synced(int file, const std::string& data, off_t offset) {
  return pwrite(file, data.data(), data.size(), offset) == static_cast<ssize_t>(data.size()) && fdatasync(file) == 0;
}

} // namespace

store::store(std::string mount_point, int mount)
    : mount_point_(std::move(mount_point)), mount_(mount),
      directory_("/proc/self/fd/" + std::to_string(mount) + "/store") {}

store::~store() {
  close_files();
  close(mount_);
}

void store::write_record(unsigned number, const std::string& run, std::minstd_rand& random) {
  if (segment_.empty() && !(lock() && open_files(next_segment(run)))) return close_files();
  bool edits = records_++ % records_per_edit == 0;
  if (!append(number, edits)) return close_files();
  report({"synced", segment_, std::to_string(number)});
  if (!edits) return;
  build_tree(directory_ + "/m-tree");
  edit_tree(directory_ + "/m-tree", random);
  report({"tree", segment_, std::to_string(number), describe_tree(directory_ + "/m-tree")});
}

bool store::lock() {
  mkdir(directory_.c_str(), 0755);
  log_ = open((directory_ + "/a-log").c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0644);
  if (log_ < 0) return false;
  if (flock(log_, LOCK_EX | LOCK_NB) == 0) return true;
  if (errno == EWOULDBLOCK && ++refused_locks_ == refused_locks_until_report)
    report({"locked", mount_point_, read_file(directory_ + "/a-log")});
  return false;
}

/// Reports what the store has, and then repairs it as a database would after a crash.
bool store::open_files(const std::string& segment) {
  table_ = open((directory_ + "/z-table").c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0644);
  if (table_ < 0) return false;
  auto log = read_file(directory_ + "/a-log");
  log.resize(log.size() - (log.size() % record_size));
  report({"opened", mount_point_, segment, log, read_file(directory_ + "/z-table"),
          describe_tree(directory_ + "/m-tree")});
  segment_ = segment;
  records_ = refused_locks_ = 0;
  return ftruncate(log_, static_cast<off_t>(log.size())) == 0 &&
         (log.empty() || write_synced(table_, log.substr(log.size() - record_size), 0));
}

void store::close_files() {
  for (int* file : {&log_, &table_}) {
    if (*file >= 0) close(*file);
    *file = -1;
  }
  segment_.clear();
}

bool store::append(unsigned number, bool precedes_edit) {
  std::array<char, 64> record{};
  std::ignore =
      snprintf(record.data(), record.size(), "%s %08u %c\n", segment_.c_str(), number, precedes_edit ? 'e' : '-');
  return write_synced(log_, record.data(), lseek(log_, 0, SEEK_END)) && write_synced(table_, record.data(), 0);
}

} // namespace guest
