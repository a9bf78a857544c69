#include "backends/image/helper/report.hpp"

#include "runtime/base/io.hpp"

#include <algorithm>
#include <unistd.h>

namespace troupe::unpack {
namespace {

constexpr uint64_t told_again = 8 << 20; // bytes
constexpr uint64_t steps = 200;          // few enough lines to fit a pipe that nobody reads yet

void say(std::string_view text) {
  if (!write_all(STDOUT_FILENO, text, "the report")) _exit(1); // the daemon is gone
}

} // namespace

void report::read_up_to(uint64_t offset, uint64_t base) {
  done_ = std::max(done_, std::min(base + offset, total_));
  if (done_ - told_ < total_ / steps + 1) return;
  told_ = done_;
  say("p " + std::to_string(done_) + " " + std::to_string(total_) + "\n");
}

void report::read_more(uint64_t bytes) {
  done_ += bytes;
  if (done_ - told_ < told_again) return;
  told_ = done_;
  say("p " + std::to_string(done_) + " 0\n");
}

void report::kind(bool virtual_machine) { say(virtual_machine ? "k vm\n" : "k container\n"); }

void report::disk(uint64_t size) { say("v " + std::to_string(size) + "\n"); }

void report::text(const std::string& content) { say("m " + std::to_string(content.size()) + "\n" + content); }

void report::skipped(const std::string& what, const omissions& which) {
  if (which.count == 0) return;
  auto path = which.first_path.substr(0, 200);
  std::replace_if(
      path.begin(), path.end(), [](unsigned char c) { return c < 0x20 || c >= 0x7f; }, '?');
  say("s Skipped " + what + ": " + std::to_string(which.count) + ", the first at \"" + path + "\"\n");
}

void report::done() { say("d\n"); }

void report::failed(const error& why) {
  auto text = why.message.substr(0, 1000);
  std::replace_if(
      text.begin(), text.end(), [](unsigned char c) { return c < 0x20 || c == 0x7f; }, '?');
  say("e " + std::to_string(static_cast<unsigned>(why.code)) + " " + text + "\n");
}

void run_and_exit(outcome<void> (*run)(int, char**), int count, char** words, const char* out_of_memory) {
  outcome<void> result;
  try {
    result = run(count, words);
  } catch (const std::bad_alloc&) {
    result = fail(fault::too_large, out_of_memory);
  }
  if (!result) report::failed(result.error());
  _exit(result ? 0 : 1);
}

} // namespace troupe::unpack
