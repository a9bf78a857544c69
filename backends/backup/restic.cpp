#include "backends/backup/restic.hpp"

#include "backends/backup/group_activity.hpp"
#include "backends/image/helper_call.hpp"
#include "backends/program_start.hpp"
#include "backends/storage/run_program.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/text.hpp"

#include <csignal>
#include <filesystem>
#include <poll.h>
#include <sys/mman.h>
#include <sys/wait.h>

namespace troupe {
namespace {

constexpr std::chrono::seconds interrupt_patience{3}, lock_pause_max{30};
constexpr std::chrono::hours lock_patience{1};
constexpr size_t output_max = 1 << 30, complaints_kept = 3, complaint_bytes = 300;

/// What a line of restic's error output means. The first row that any line matches counts.
struct restic_failure {
  std::string_view phrase;
  fault code;
  std::string_view meaning;
  std::string_view also = {}; // a second phrase that the line must have
  bool is_missing_repository = false;
};
constexpr restic_failure restic_failures[] = {
    {"troupe-restic: not found: ", fault::not_found, "The backup has no such file"},
    {"troupe-restic: unsupported: ", fault::unsupported, "Files cannot be read from this disk"},
    {"already locked", fault::busy, "The repository is locked"},
    {"wrong password", fault::invalid, "The password of the repository is wrong"},
    {"no space left on device", fault::backend_failed, disk_full_message},
    {"disk quota exceeded", fault::backend_failed, disk_full_message},
    {"Write: sftp: \"Failure\"", fault::backend_failed, disk_full_message}, // the protocol has no code for it
    {"minimum free drive threshold", fault::backend_failed, disk_full_message},
    {"Is there a repository at", fault::not_found, repository_missing_message, {}, true},
    {"unable to open repo", fault::not_found, repository_missing_message, {}, true},
    {"bucket does not exist", fault::not_found, repository_missing_message, {}, true},
    {"repository contains errors", fault::corrupt, repository_damaged_message},
    {"ciphertext verification failed", fault::corrupt, repository_damaged_message},
    {"not found in repository", fault::corrupt, repository_damaged_message},
    {"is damaged", fault::corrupt, repository_damaged_message},
    {"invalid data returned", fault::corrupt, repository_damaged_message},
    {"Load(<data/", fault::corrupt, repository_damaged_message, "no such file or directory"},
    {"Load(<data/", fault::corrupt, repository_damaged_message, "does not exist"},
    {"Load(<data/", fault::corrupt, repository_damaged_message, "ReadFull: unexpected EOF"},
    {"Load(<data/", fault::corrupt, repository_damaged_message, "too short"},
    {"no matching ID found", fault::not_found, "Backup not found"},
    {"", fault::backend_failed, "restic failed"},
};

class restic_process {
public:
  explicit restic_process(const restic_call& call) : call_{call} {}

  outcome<std::string> run(const restic_repository& repository, const cancel_token& stop) {
    TRY(start(repository));
    auto heard = listen(&stop, std::min(call_.patience.value_or(repository.stall_timeout), repository.stall_timeout));
    if (!heard) {
      kill(pid_, SIGINT); // restic then removes its lock
      if (!listen(nullptr, interrupt_patience)) kill(-pid_, SIGKILL);
      abandon_program(pid_); // it may hang on a dead NFS server
      return tl::unexpected{heard.error()};
    }
    int status = -1;
    while (waitpid(pid_, &status, 0) < 0 && errno == EINTR) continue;
    if (status == 0 && repository.warn) std::ranges::for_each(complaints_, repository.warn);
    if (status == 0) return std::move(streams_[0].text);
    auto details = joined(complaints_, "; ");
    return fail(failure_->code, std::string{failure_->meaning} + (details.empty() ? "" : ": " + details));
  }

  /// `done`: the result of `run`. Other errors, such as a missing file, show nothing. restic tries for long to read a
  /// damaged file, so its complaint also counts if it was interrupted.
  std::optional<repository_finding> finding(const outcome<std::string>& done) const {
    if (done) return repository_finding::usable;
    const auto code = done.error().code;
    if (code == fault::corrupt || failure_->code == fault::corrupt) return repository_finding::damaged;
    if (code == fault::timed_out || (code == fault::not_found && failure_->is_missing_repository))
      return repository_finding::unavailable;
    return std::nullopt;
  }

private:
  struct stream {
    unique_fd pipe;
    std::string text;
  };

  outcome<void> start(const restic_repository& repository) {
    auto output = TRY(make_pipe());
    auto errors = TRY(make_pipe());
    auto certificate = TRY(memory_file(repository.certificate));
    program_start child;
    child.give(call_.output >= 0 ? call_.output : output.write.get(), 1);
    child.give(errors.write.get(), 2);
    child.give(certificate.get(), 3);
    auto program = TRY(helper_program("troupe-restic"));
    std::vector<std::string> words{program, std::to_string(getpid()), call_.directory};
    int next = 4;
    for (size_t i = 0; call_.mounts && i < call_.mounts->size(); ++i) {
      auto& mount = (*call_.mounts)[i];
      words.push_back(mount.word);
      for (auto* file : {&mount.first, &mount.second}) {
        if (!*file) continue;
        lseek(file->get(), 0, SEEK_SET); // an earlier attempt has read it
        child.give(file->get(), next++);
      }
    }
    if (!call_.mode.empty()) words.push_back(call_.mode);
    words.emplace_back("--");
    if (!repository.certificate.empty()) words.emplace_back("--cacert=/proc/self/fd/3");
    if (!repository.sftp_command.empty()) {
      std::string quoted; // restic reads the option as a CSV field
      for (char c : repository.sftp_command) quoted.append(c == '"' ? 2 : 1, c);
      words.push_back("--option=\"sftp.command=" + quoted + '"');
    }
    words.insert(words.end(), repository.options.begin(), repository.options.end());
    words.insert(words.end(), call_.arguments.begin(), call_.arguments.end());
    std::vector<std::string> environment{"PATH=/usr/local/bin:/usr/bin:/bin", "HOME=/root", "RESTIC_PROGRESS_FPS=1",
                                         "RESTIC_CACHE_DIR=" + repository.cache, "TMPDIR=" + repository.cache};
    for (auto& [name, value] : repository.environment) environment.emplace_back(name).append("=").append(value);
    pid_ = TRY(child.start(std::move(words), std::move(environment)));
    streams_[0].pipe = std::move(output.read);
    streams_[1].pipe = std::move(errors.read);
    return {};
  }

  /// Whether restic has worked since the last such call, `time` ago. It also prints and wakes up while it waits.
  bool has_worked(std::chrono::seconds time) {
    constexpr int64_t idle_bytes = 512, idle_ticks = 3; // in a second
    auto now = activity_of_group(pid_);
    now.bytes -= printed_;
    auto before = std::exchange(activity_, now);
    return std::exchange(has_more_files_, false) || now.bytes - before.bytes > idle_bytes * time.count() ||
           now.ticks - before.ticks > idle_ticks * time.count();
  }

  /// Until both outputs have ended.
  outcome<void> listen(const cancel_token* stop, std::chrono::seconds patience) {
    auto deadline = std::chrono::steady_clock::now() + patience;
    while (streams_[0].pipe || streams_[1].pipe) {
      pollfd watched[] = {{streams_[0].pipe.get(), POLLIN, 0},
                          {streams_[1].pipe.get(), POLLIN, 0},
                          {stop ? stop->fd() : -1, POLLIN, 0}};
      auto left = std::chrono::ceil<std::chrono::milliseconds>(deadline - std::chrono::steady_clock::now());
      if (left.count() <= 0 || poll(watched, 3, static_cast<int>(left.count())) == 0) {
        if (stop == nullptr || call_.patience || !has_worked(patience))
          return fail(fault::timed_out, "The repository did not answer within " + std::to_string(patience.count()) +
                                            " s" + (complaints_.empty() ? "" : ": " + complaints_.back()));
        deadline = std::chrono::steady_clock::now() + patience;
      }
      if (stop && stop->cancelled()) return fail(fault::cancelled, "The operation was cancelled");
      for (size_t i = 0; i < 2; ++i)
        if (auto taken = watched[i].revents != 0 ? take(streams_[i], i == 1) : outcome<void>{}; !taken && stop)
          return taken;
    }
    return {};
  }

  outcome<void> take(stream& from, bool is_errors) {
    char block[64 << 10];
    auto got = read(from.pipe.get(), block, sizeof block);
    if (got == 0 || (got < 0 && errno != EINTR)) from.pipe.reset();
    if (got > 0) from.text.append(block, static_cast<size_t>(got));
    printed_ += std::max<ssize_t>(got, 0);
    if (from.text.size() > output_max) return fail(fault::too_large, "restic printed more than 1 GiB");
    if (!is_errors && !call_.take_line) return {};
    auto end = from.pipe ? from.text.rfind('\n') + 1 : from.text.size();
    auto lines = from.text.substr(0, end);
    from.text.erase(0, end);
    outcome<void> result;
    for (auto line : split_nonempty(lines, '\n')) {
      if (is_errors) note_complaint(line);
      if (auto at = line.find("\"total_files\":"); at != std::string_view::npos) { // unchanged files are not read
        std::string counts{line.substr(at, line.find("\"total_bytes\"") - at)};
        has_more_files_ |= std::exchange(file_counts_, counts) != counts;
      }
      if (auto taken = call_.take_line ? call_.take_line(line) : outcome<void>{}; !taken && result) result = taken;
    }
    return result;
  }

  // Keeps the first lines, from the one that names the cause on.
  void note_complaint(std::string_view line) {
    for (const auto* start : {"\t", "github.com/", "golang.org/", "main.", "runtime."})
      if (line.starts_with(start)) return; // a stack trace
    auto matches = [&](auto& row) { return line.find(row.phrase) != line.npos && line.find(row.also) != line.npos; };
    auto* row = std::ranges::find_if(restic_failures, matches);
    bool follows_cause = row->phrase.starts_with("Is there") || row->phrase.starts_with("repository contains");
    if (row < failure_ && !follows_cause) complaints_.clear();
    failure_ = std::min(failure_, row);
    if (line.starts_with("Fatal: ")) line.remove_prefix(7);
    if (row->phrase.starts_with("troupe-restic") && line.starts_with(row->phrase))
      line.remove_prefix(row->phrase.size());
    if (row->phrase.starts_with("Is there") || line.starts_with('/') || complaints_.size() == complaints_kept) return;
    auto& kept = complaints_.emplace_back(trimmed(line.substr(0, complaint_bytes), " \t\r."));
    std::ranges::replace_if(
        kept, [](unsigned char c) { return c < 0x20 || c >= 0x7f; }, '?');
  }

  const restic_call& call_;
  pid_t pid_ = -1;
  stream streams_[2];
  const restic_failure* failure_ = std::end(restic_failures) - 1;
  std::vector<std::string> complaints_;
  group_activity activity_;
  int64_t printed_ = 0;
  std::string file_counts_;
  bool has_more_files_ = false;
};

} // namespace

outcome<unique_fd> memory_file(std::string_view content) {
  unique_fd file{memfd_create("restic", MFD_CLOEXEC)};
  if (!file) return fail_errno(errno, "Cannot create a buffer");
  TRY(write_all(file.get(), content, "a buffer", 0));
  return file;
}

outcome<std::string> run_restic(const restic_repository& repository, const restic_call& call,
                                const cancel_token& stop) {
  if (!is_installed("restic")) return fail(fault::unsupported, "The program restic is not installed");
  std::error_code problem;
  std::filesystem::create_directories(repository.cache, problem);
  if (problem) return fail_errno(problem.value(), "Cannot create " + repository.cache);
  auto deadline = std::chrono::steady_clock::now() + lock_patience;
  // A repository cannot announce that it is free, so the call is repeated.
  for (std::chrono::milliseconds pause{0};;
       pause = std::min<decltype(pause)>(2 * pause + std::chrono::seconds{1}, lock_pause_max)) {
    restic_process process{call};
    auto done = process.run(repository, stop);
    if (auto finding = process.finding(done); finding && repository.observe) repository.observe(*finding);
    if (done || done.error().code != fault::busy || std::chrono::steady_clock::now() > deadline) return done;
    pollfd cancelled{stop.fd(), POLLIN, 0};
    poll(&cancelled, 1, static_cast<int>(pause.count()));
    restic_call unlock{{"unlock"}};
    TRY(restic_process{unlock}.run(repository, stop));
  }
}

bool restic_is_at_least(int minor, int patch, const cancel_token& stop) {
  restic_call call{{"version"}};
  auto output = restic_process{call}.run({"/nonexistent"}, stop).value_or(""); // restic 0.14.0 compiled with ...
  auto words = split(output, ' ');
  auto numbers = split(words.size() > 1 ? words[1] : "", '.');
  auto number = [&](size_t i) { return i < numbers.size() ? parse_number<int>(numbers[i]).value_or(0) : 0; };
  return std::tuple{number(0), number(1), number(2)} >= std::tuple{0, minor, patch};
}

} // namespace troupe
