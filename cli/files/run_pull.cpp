#include "cli/base/interrupt.hpp"
#include "cli/files/place.hpp"
#include "cli/files/transfer.hpp"
#include "cli/instances/runs.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"

#include <cerrno>
#include <fcntl.h>
#include <filesystem>
#include <sys/stat.h>

namespace troupe {

namespace fs = std::filesystem;

namespace {

constexpr int links_max = 40;

/// Fetches files to here. Within a folder links are made as links, and none is followed.
class puller {
public:
  puller(const place& from, bool recursive, transfer& shown) : from_{from}, recursive_{recursive}, shown_{shown} {}

  outcome<void> to_stdout() { return fetch(from_.path, "-", links_max); }
  outcome<void> to(const std::string& path) { return fetch(from_.path, path, links_max); }

private:
  outcome<void> fetch(const std::string& path, const std::string& to, int links_left) {
    unique_fd file;
    std::string text; // of what is no file
    uint64_t done = 0, total = 0;
    shown_.file(path);
    auto got = fetch_file(
        from_, path,
        [&](const file_facts& facts) -> outcome<void> {
          total = facts.size;
          return facts.type == "file" ? open(to, facts.mode, file) : outcome<void>{};
        },
        [&](std::string_view, std::string_view bytes) -> outcome<void> {
          shown_.amount(done += bytes.size(), total);
          if (file) return write_all(file.get(), bytes, to);
          text += bytes;
          return {};
        });
    if (!got) return tl::unexpected{got.error()};
    if (file && ::close(file.release()) != 0) return fail_errno(errno, "Cannot write " + to);
    if (got->type == "directory") return fetch_folder(path, to, got->mode);
    if (got->type != "symlink") return {};
    if (inside_) return make_link(target_here(path, text), to);
    if (links_left == 0) return fail(fault::invalid, from_.owner + path + ": too many symbolic links");
    return fetch(text.starts_with('/') ? text : join_path(path.substr(0, path.rfind('/') + 1), text), to,
                 links_left - 1);
  }

  outcome<void> open(const std::string& to, mode_t mode, unique_fd& file) const {
    if (to == "-") {
      file = unique_fd{::dup(STDOUT_FILENO)};
      return file ? outcome<void>{} : fail_errno(errno, "Cannot write to the standard output");
    }
    file = unique_fd{::open(to.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC | (inside_ ? O_NOFOLLOW : 0), 0600)};
    if (!file) return fail_errno(errno, "Cannot write " + to);
    struct stat info {};
    if (::fstat(file.get(), &info) == 0 && S_ISREG(info.st_mode)) ::fchmod(file.get(), mode & 0777);
    return {};
  }

  outcome<void> fetch_folder(const std::string& path, const std::string& to, mode_t mode) {
    if (!recursive_) return fail(fault::invalid, from_.owner + path + " is a directory: use --recursive");
    if (to == "-") return fail(fault::invalid, from_.owner + path + " is a directory, which cannot be printed");
    if (::mkdir(to.c_str(), (mode & 0777) | 0700) != 0) {
      struct stat info {};
      if (errno != EEXIST || ::lstat(to.c_str(), &info) != 0 || (inside_ && !S_ISDIR(info.st_mode)))
        return fail_errno(errno, "Cannot create the directory " + to);
    }
    auto listed = TRY(fetch_small(from_, path));
    auto outside = !std::exchange(inside_, true);
    for (auto& name : listed.names) TRY(fetch(join_path(path, name), join_path(to, name), 0));
    if (outside) inside_ = false;
    return {};
  }

  /// The server names a link's target from the root. Within the folder that is fetched it is named from the link, so
  /// that it leads to what was fetched with it.
  std::string target_here(const std::string& link, const std::string& target) const {
    auto inside = fs::path{target}.lexically_normal().lexically_relative(from_.path);
    if (!target.starts_with('/') || inside.empty() || *inside.begin() == "..") return target;
    return fs::path{target}.lexically_normal().lexically_relative(fs::path{link}.parent_path());
  }

  static outcome<void> make_link(const std::string& where, const std::string& to) {
    struct stat info {};
    if (::lstat(to.c_str(), &info) == 0 && S_ISLNK(info.st_mode)) ::unlink(to.c_str());
    if (::symlink(where.c_str(), to.c_str()) == 0) return {};
    return fail_errno(errno, "Cannot create the symbolic link " + to);
  }

  const place& from_;
  bool recursive_, inside_ = false;
  transfer& shown_;
};

} // namespace

outcome<void> run_file_pull(const invocation& call) {
  if (call.words.size() < 2) return call.misuse("TARGET is missing: a local file or directory, or - for stdout");
  std::vector<std::string> sources{call.words.begin(), call.words.end() - 1};
  auto target = call.words.back();
  std::error_code ignored;
  bool into = target != "-" && (fs::is_directory(target, ignored) || target.ends_with('/') || sources.size() > 1);
  if (call.flag("--create-dirs")) {
    auto folder = into ? fs::path{target} : fs::path{target}.parent_path();
    std::error_code problem;
    if (!folder.empty()) fs::create_directories(folder, problem);
    if (problem)
      return fail(fault::invalid, "Cannot create the directory " + folder.string() + ": " + problem.message());
  }
  if (into && !fs::is_directory(target, ignored))
    return fail(fault::not_found, "There is no directory " + target + ": use --create-dirs to create it");
  interrupt stop;
  transfer shown{"Fetching"};
  for (auto& typed : sources) {
    auto from = TRY(find_place(call, typed));
    from.on = from.on.until(stop);
    puller each{from, call.flag("--recursive"), shown};
    auto done = target == "-" ? each.to_stdout() : each.to(into ? join_path(target, last_part(from.path)) : target);
    if (!done) return done;
  }
  return {};
}

} // namespace troupe
