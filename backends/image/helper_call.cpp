#include "backends/image/helper_call.hpp"

#include "backends/image/backup_limits.hpp"
#include "backends/image/unpack_rules.hpp"
#include "backends/program_start.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"

#include <algorithm>
#include <array>
#include <cerrno>
#include <charconv>
#include <csignal>
#include <cstring>
#include <fcntl.h>
#include <filesystem>
#include <poll.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

namespace troupe {
namespace {

constexpr size_t heard_max = backup_yaml_bytes_max + (8 << 20); // bytes the helper may say in all
constexpr size_t line_max = 4096;
constexpr size_t complaint_max = 1024;
constexpr size_t block_size = 1 << 20; // of the output

std::string printable(std::string text) {
  std::replace_if(
      text.begin(), text.end(), [](unsigned char c) { return c < 0x20 || c == 0x7f; }, '?');
  return text;
}

template <class Number>
bool take_number(std::string_view& text, Number& out) {
  auto [end, e] = std::from_chars(text.data(), text.data() + text.size(), out);
  if (e != std::errc{}) return false;
  text.remove_prefix(static_cast<size_t>(end - text.data()));
  if (text.starts_with(' ')) text.remove_prefix(1);
  return true;
}

} // namespace

outcome<helper_call::given> read_only_as(int fd, int theirs) {
  unique_fd again{open(("/proc/self/fd/" + std::to_string(fd)).c_str(), O_RDONLY | O_CLOEXEC)};
  if (!again) return fail_errno(errno, "Cannot open the archive for reading");
  return helper_call::given{std::move(again), theirs};
}

outcome<helper_call::given> same_as(int fd, int theirs) {
  unique_fd again{fcntl(fd, F_DUPFD_CLOEXEC, 0)};
  if (!again) return fail_errno(errno, "Cannot start a helper");
  return helper_call::given{std::move(again), theirs};
}

outcome<helper_call> helper_call::start(order what) {
  auto report = TRY(make_pipe());
  auto complaints = TRY(make_pipe());
  what.descriptors.push_back({std::move(report.write), 1});
  what.descriptors.push_back({std::move(complaints.write), 2});
  program_start child;
  for (auto& each : what.descriptors) child.give(each.ours.get(), each.theirs);
  auto pid = TRY(child.start(std::move(what.words)));
  helper_call out;
  out.noun_ = std::move(what.noun);
  out.pid_ = pid;
  out.report_ = std::move(report.read);
  out.complaints_ = std::move(complaints.read);
  out.output_ = std::move(what.output);
  out.take_ = std::move(what.take);
  out.input_ = std::move(what.input);
  out.status_tells_ = what.status_tells;
  return out;
}

outcome<helper_call> start_unpacker(const std::string& program, const std::vector<int>& archives, int target,
                                    const std::optional<oci::image_archive>& layered) {
  helper_call::order what;
  what.noun = "image unpacker";
  what.words = {program, target >= 0 ? "unpack" : "check",
                layered               ? "layers"
                : archives.size() > 1 ? "split"
                                      : "unified",
                std::to_string(getpid()), std::to_string(unpack_limits{}.bytes_max)};
  for (const auto& layer : layered ? layered->layers : std::vector<oci::blob>{})
    what.words.push_back(std::to_string(layer.offset) + ':' + std::to_string(layer.size));
  for (size_t i = 0; i < archives.size() + (target >= 0); ++i) {
    auto fd = TRY(i < archives.size() ? read_only_as(archives[i], 3 + static_cast<int>(i)) : same_as(target, 5));
    what.descriptors.push_back(std::move(fd));
  }
  return helper_call::start(std::move(what));
}

helper_call::helper_call(helper_call&& other) noexcept
    : noun_{std::move(other.noun_)}, pid_{std::exchange(other.pid_, -1)}, report_{std::move(other.report_)},
      complaints_{std::move(other.complaints_)}, output_{std::move(other.output_)}, take_{std::move(other.take_)},
      input_{std::move(other.input_)}, status_tells_{other.status_tells_} {}

helper_call::~helper_call() {
  if (pid_ < 0) return;
  kill(pid_, SIGKILL); // not reaped yet, so the number is still his
  reap();
}

int helper_call::reap() noexcept {
  int status = 0;
  pid_t got;
  do got = waitpid(pid_, &status, 0);
  while (got < 0 && errno == EINTR);
  pid_ = -1;
  return got < 0 ? -1 : status;
}

outcome<helper_call::findings> helper_call::wait(const progress_sink& progress, const cancel_token* stop) {
  auto heard = listen(progress, stop);
  if (!heard) kill(pid_, SIGKILL);
  const int status = reap();
  if (!heard) return tl::unexpected{heard.error()};
  if (refusal_) return tl::unexpected{*refusal_};
  if ((done_ || status_tells_) && status == 0) return std::move(findings_);
  // A parser that crashes or runs out of time does so because of what it read; SIGKILL comes from the system.
  if (status > 0 && WIFSIGNALED(status) && WTERMSIG(status) != SIGKILL && WTERMSIG(status) != SIGTERM)
    return fail(fault::invalid,
                "The input cannot be read: the " + noun_ + " ended with signal " + std::to_string(WTERMSIG(status)));
  auto why = complaint();
  return fail(fault::backend_failed, "The " + noun_ + " ended early" + (why.empty() ? "" : ": " + why));
}

/// Of a helper's libraries the first line counts, of another program the last.
std::string helper_call::complaint() const {
  std::string_view all{complaint_};
  while (all.ends_with('\n')) all.remove_suffix(1);
  return printable(std::string{status_tells_ ? all.substr(all.rfind('\n') + 1) : all.substr(0, all.find('\n'))});
}

outcome<void> helper_call::listen(const progress_sink& progress, const cancel_token* stop) {
  bool reporting = true, complaining = true, filling = static_cast<bool>(output_);
  while (reporting || complaining || filling) {
    if (input_) TRY(feed_more());
    bool stuck = input_ && fed_to_ < fed_.size();
    std::array<pollfd, 6> fds{pollfd{reporting ? report_.get() : -1, POLLIN, 0},
                              pollfd{complaining ? complaints_.get() : -1, POLLIN, 0},
                              pollfd{stop ? stop->fd() : -1, POLLIN, 0},
                              pollfd{filling ? output_.get() : -1, POLLIN, 0},
                              pollfd{stuck ? input_->into.get() : -1, POLLOUT, 0},
                              pollfd{input_ && !stuck ? input_->changed : -1, POLLIN, 0}};
    int patience = input_ ? static_cast<int>(input_->patience.count()) : -1;
    int ready = poll(fds.data(), fds.size(), patience);
    if (ready < 0 && errno != EINTR) return fail_errno(errno, "Cannot poll the " + noun_);
    if (ready == 0) return fail(fault::timed_out, "Timed out waiting for input for the " + noun_);
    if (stop && stop->cancelled()) return fail(fault::cancelled, "The operation was cancelled");
    if (fds[0].revents != 0) {
      auto more = TRY(take_report(progress));
      reporting = more;
    }
    if (fds[3].revents != 0) {
      auto more = TRY(take_output());
      filling = more;
    }
    if (fds[1].revents != 0) {
      char text[512];
      auto n = read(complaints_.get(), text, sizeof text);
      complaining = n > 0;
      if (n > 0 && complaint_.size() < complaint_max) complaint_.append(text, static_cast<size_t>(n));
    }
  }
  return {};
}

outcome<bool> helper_call::take_output() {
  block_.resize(block_size);
  auto n = read(output_.get(), block_.data(), block_.size());
  if (n < 0 && errno == EINTR) return true;
  if (n < 0) return fail_errno(errno, "Cannot read from the " + noun_);
  if (n == 0) return false;
  TRY(take_({block_.data(), static_cast<size_t>(n)}));
  return true;
}

// As much as goes without waiting.
outcome<void> helper_call::feed_more() {
  for (;;) {
    if (fed_to_ == fed_.size()) {
      auto more = TRY(input_->next());
      if (!more) return {};
      if (more->empty()) return input_.reset(), outcome<void>{}; // its descriptor with it: the end
      fed_ = std::move(*more);
      fed_to_ = 0;
    }
    auto put = send(input_->into.get(), fed_.data() + fed_to_, fed_.size() - fed_to_, MSG_NOSIGNAL | MSG_DONTWAIT);
    if (put < 0 && errno == EINTR) continue;
    if (put < 0 && errno == EAGAIN) return {};
    if (put < 0) return input_.reset(), outcome<void>{}; // it has ended: its report says why
    fed_to_ += static_cast<size_t>(put);
  }
}

tl::unexpected<error> helper_call::nonsense() const {
  return fail(fault::backend_failed, "The " + noun_ + " sent an invalid reply");
}

outcome<bool> helper_call::take_report(const progress_sink& progress) {
  char block[16384];
  auto n = read(report_.get(), block, sizeof block);
  if (n < 0 && errno == EINTR) return true;
  if (n <= 0) return false;
  if ((heard_ += static_cast<size_t>(n)) > heard_max) return nonsense();
  pending_.append(block, static_cast<size_t>(n));
  std::string_view rest{pending_};
  while (!rest.empty()) {
    if (text_left_ > 0) {
      auto part = rest.substr(0, text_left_);
      findings_.text += part;
      text_left_ -= part.size();
      rest.remove_prefix(part.size());
      continue;
    }
    auto end = rest.find('\n');
    if (end == rest.npos) break;
    TRY(obey(rest.substr(0, end), progress));
    rest.remove_prefix(end + 1);
  }
  if (rest.size() > line_max) return nonsense();
  pending_ = std::string{rest};
  return true;
}

outcome<void> helper_call::obey(std::string_view line, const progress_sink& progress) {
  if (line == "d") return done_ = true, outcome<void>{};
  if (line.size() < 2 || line[1] != ' ') return nonsense();
  auto rest = line.substr(2);
  uint64_t first = 0, second = 0;
  switch (line[0]) {
    case 'p':
      if (!take_number(rest, first) || !take_number(rest, second)) return nonsense();
      if (progress) progress(second ? std::min(first, second) : first, second);
      return {};
    case 'k':
      findings_.virtual_machine = rest == "vm";
      return {};
    case 'v':
      return take_number(rest, findings_.disk_size) ? outcome<void>{} : nonsense();
    case 'm':
      if (!take_number(rest, first) || first > backup_yaml_bytes_max) return nonsense();
      findings_.text.clear();
      text_left_ = first;
      return {};
    case 's':
      if (findings_.skipped.size() < complaint_max)
        findings_.skipped += (findings_.skipped.empty() ? "" : ". ") + printable(std::string{rest});
      return {};
    case 'e': {
      if (!take_number(rest, first) || first < 1 || first > static_cast<uint64_t>(fault::internal)) return nonsense();
      refusal_ = error{static_cast<fault>(first), printable(std::string{rest})};
      return {};
    }
    default:
      return nonsense();
  }
}

outcome<std::string> helper_program(const char* name) {
  std::error_code problem;
  auto self = std::filesystem::read_symlink("/proc/self/exe", problem);
  if (problem) return fail_errno(problem.value(), "Cannot find the helper programs");
  return self.parent_path().string() + '/' + name;
}

} // namespace troupe
