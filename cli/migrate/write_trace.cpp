#include "cli/migrate/write_trace.hpp"

#include "runtime/base/io.hpp"
#include "runtime/base/sync_protocol.hpp"

#include <poll.h>
#include <sys/eventfd.h>
#include <sys/mount.h>

namespace troupe {
namespace {

constexpr const char* trace_roots[] = {"/sys/kernel/tracing", "/sys/kernel/debug/tracing"};
constexpr uint64_t sectors_per_block = files::sync::block_bytes / 512;

bool set_trace_file(const std::string& path, std::string_view value) {
  auto file = open_path(path, O_WRONLY | O_TRUNC);
  return file && write_all(file->get(), value, path);
}

std::string find_trace_root() {
  for (std::string root : trace_roots)
    if (access((root + "/instances").c_str(), F_OK) == 0) return root;
  return mount("tracefs", trace_roots[0], "tracefs", 0, nullptr) == 0 ? trace_roots[0] : "";
}

} // namespace

write_trace::write_trace(std::string disk, uint64_t bytes)
    : disk_{std::move(disk)}, written_((bytes + files::sync::block_bytes - 1) / files::sync::block_bytes) {
  bool is_traced = start();
  if (is_traced) drain();
  sectors_expected_ = sectors_counted();
  if (!is_traced) return;
  reader_ = std::thread{[this] {
    for (pollfd watched[] = {{pipe_.get(), POLLIN, 0}, {ended_.get(), POLLIN, 0}}; watched[1].revents == 0;) {
      poll(watched, 2, -1);
      std::lock_guard lock{lock_};
      drain();
    }
  }};
}

write_trace::~write_trace() {
  if (reader_.joinable() && eventfd_write(ended_.get(), 1) == 0) reader_.join();
  pipe_.reset();
  if (!instance_.empty()) rmdir(instance_.c_str());
}

// The kernel refuses to remove an instance that another process reads, so only that of a killed one is replaced.
bool write_trace::start() {
  auto root = find_trace_root();
  auto numbers = read_whole_file("/sys/block/" + disk_ + "/dev").value_or("");
  auto parts = split(trimmed(numbers), ':');
  auto directory = root + "/instances/troupe-migrate-" + disk_;
  if (root.empty() || parts.size() != 2) return false;
  rmdir(directory.c_str());
  if (mkdir(directory.c_str(), 0700) != 0) return false;
  instance_ = directory;
  auto device = parse_number<uint64_t>(parts[0]).value_or(0) << 20 | parse_number<uint64_t>(parts[1]).value_or(0);
  auto event = directory + "/events/block/block_rq_complete";
  set_trace_file(directory + "/buffer_size_kb", "4096");
  pipe_.reset(open((directory + "/trace_pipe").c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC));
  ended_.reset(eventfd(0, EFD_CLOEXEC));
  return pipe_ && ended_ && set_trace_file(event + "/filter", "dev == " + std::to_string(device)) &&
         set_trace_file(event + "/enable", "1");
}

// "… block_rq_complete: 8,0 WS () 2048 + 8 [0]". Discards and zeroing change blocks too.
void write_trace::take_line(std::string_view line) {
  constexpr std::string_view mark = " block_rq_complete: ";
  auto at = line.rfind(mark), plus = line.rfind(" + ");
  if (at == line.npos || plus == line.npos || plus < at) return void(has_gap_ = true); // "[LOST 5 EVENTS]"
  auto before = split_nonempty(line.substr(at, plus - at), ' '), after = split_nonempty(line.substr(plus + 3), ' ');
  if (before.size() < 4 || after.empty()) return void(has_gap_ = true);
  auto first = parse_number<uint64_t>(before.back()), count = parse_number<uint64_t>(after[0]);
  if (before[2].find('R') != line.npos || count == 0u) return;
  if (!first || !count) return void(has_gap_ = true);
  sectors_expected_ += *count;
  for (auto block = *first / sectors_per_block;
       block <= (*first + *count - 1) / sectors_per_block && block < written_.size(); ++block)
    written_[block] = true;
}

void write_trace::drain() {
  char block[16 << 10];
  for (ssize_t got = 0; pipe_ && (got = read(pipe_.get(), block, sizeof block)) > 0;) {
    partial_line_.append(block, static_cast<size_t>(got));
    auto end = partial_line_.rfind('\n') + 1;
    for (auto line : split_nonempty(std::string_view{partial_line_}.substr(0, end), '\n')) take_line(line);
    partial_line_.erase(0, end);
  }
}

// Written and discarded. Where the kernel keeps no such count, nothing can be verified.
uint64_t write_trace::sectors_counted() const {
  auto line = read_whole_file("/sys/block/" + disk_ + "/stat").value_or("");
  auto fields = split_nonempty(trimmed(line), ' ');
  fields.resize(14);
  return parse_number<uint64_t>(fields[6]).value_or(0) + parse_number<uint64_t>(fields[13]).value_or(0);
}

// A request is traced before it is counted, so a complete trace is never behind the counter.
bool write_trace::mark_writes(std::vector<bool>& blocks) {
  std::lock_guard lock{lock_};
  auto counted = sectors_counted();
  drain();
  bool is_counted = trimmed(read_whole_file("/sys/block/" + disk_ + "/queue/iostats").value_or("1")) != "0";
  bool is_complete = !std::exchange(has_gap_, false) && is_counted && sectors_expected_ >= counted;
  sectors_expected_ = std::max(sectors_expected_, counted);
  for (size_t i = 0; i < blocks.size(); ++i) blocks[i] = blocks[i] || written_[i] || !is_complete;
  written_.assign(written_.size(), false);
  return is_complete;
}

} // namespace troupe
