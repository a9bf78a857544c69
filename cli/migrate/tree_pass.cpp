#include "cli/migrate/tree_pass.hpp"

#include "messages/try.hpp"
#include "runtime/base/io.hpp"

#include <endian.h>
#include <filesystem>
#include <linux/magic.h>
#include <set>
#include <sys/vfs.h>

namespace troupe {
namespace {

struct listed_entry {
  uint64_t inode, links;
  syncing::entry entry;
};
using server_listing = std::map<std::string, listed_entry>;

uint32_t id_inside(const std::vector<id_mapping>& ids, char kind, uint32_t id) {
  for (auto& row : ids)
    if (row.kind == kind && id - row.host < row.count && id >= row.host) return id - row.host + row.inside;
  return id;
}

uint32_t word_at(const std::string& bytes, size_t offset) {
  uint32_t out = 0;
  std::memcpy(&out, bytes.data() + offset, sizeof out);
  return le32toh(out);
}

void set_word(std::string& bytes, size_t offset, uint32_t value) {
  value = htole32(value);
  std::memcpy(bytes.data() + offset, &value, sizeof value);
}

// ACLs hold IDs too, and version 3 of a file's capabilities names the host's ID of root.
void unshift_entry(const std::vector<id_mapping>& ids, syncing::entry& it) {
  constexpr uint32_t acl_user = 2, acl_group = 8;
  it.uid = id_inside(ids, 'u', it.uid);
  it.gid = id_inside(ids, 'g', it.gid);
  for (auto& [name, value] : it.attributes) {
    if (name == "security.capability" && value.size() == 24 && id_inside(ids, 'u', word_at(value, 20)) == 0) {
      value.resize(20);
      value[3] = 2;
    }
    for (size_t at = 4; name.starts_with("system.posix_acl_") && at + 8 <= value.size(); at += 8)
      if (auto tag = word_at(value, at) & 0xffff; tag == acl_user || tag == acl_group)
        set_word(value, at + 4, id_inside(ids, tag == acl_user ? 'u' : 'g', word_at(value, at + 4)));
  }
}

std::string child_path(const std::string& directory, const std::string& name) {
  return directory.empty() ? name : directory + '/' + name;
}

/// Visits the directories of the source, and reads the same ones on the server.
class paired_trees {
protected:
  paired_trees(sync_session& to, const source_tree& from, copy_count& counted)
      : to_{to}, from_{from}, counted_{counted} {}

  struct waiting_directory {
    std::string path;
    bool is_new;
    uint32_t ticket = 0;
  };
  outcome<uint32_t> ask_listing(const std::string& path, uint64_t position) {
    return to_.ask(syncing::request::list, path, [&](auto& out) { out.u64(position); });
  }

  outcome<server_listing> take_listing(const std::string& path, uint32_t ticket) {
    server_listing out;
    while (ticket != 0) {
      auto bytes = TRY(to_.result(ticket));
      sftp::reader in{bytes};
      for (std::string name{in.text()}; !name.empty(); name = in.text())
        out[name] = {in.u64(), in.u64(), syncing::get_entry(in)};
      auto position = in.u64();
      ticket = TRY(position == 0 ? 0 : ask_listing(path, position));
    }
    return out;
  }

  // A user of the source could replace a directory by a link meanwhile. False: it has gone.
  outcome<bool> enter(const std::string& path) {
    unique_fd directory{dup(root_.get())};
    for (auto name : split_nonempty(path, '/'))
      if (directory)
        directory = unique_fd{
            openat(directory.get(), std::string{name}.c_str(), O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)};
    if (directory && fchdir(directory.get()) == 0) return true;
    if (errno == ENOENT || errno == ENOTDIR || errno == ELOOP) return false;
    return fail_errno(errno, "Cannot read " + child_path(from_.root, path));
  }

  // False: it has gone.
  outcome<bool> look_at(const std::string& name, const std::string& path, struct stat& facts,
                        syncing::entry& out) const {
    int number = syncing::read_entry(name.c_str(), facts, out);
    if (number != 0 && number != ENOENT) return fail_errno(number, "Cannot read " + child_path(from_.root, path));
    unshift_entry(from_.ids, out);
    return number == 0;
  }

  // Listings are requested ahead, so that a directory costs no round trip.
  outcome<void> walk(const std::function<outcome<void>(const waiting_directory&)>& visit) {
    constexpr size_t lookahead = 64;
    root_ = TRY(open_path(from_.root, O_RDONLY | O_DIRECTORY));
    for (waiting_.push_back({"", false}); !waiting_.empty(); waiting_.pop_front()) {
      for (size_t i = 0; i < std::min(lookahead, waiting_.size()); ++i)
        if (!waiting_[i].is_new && waiting_[i].ticket == 0) waiting_[i].ticket = TRY(ask_listing(waiting_[i].path, 0));
      TRY(visit(waiting_.front()));
    }
    return {};
  }

  sync_session& to_;
  const source_tree& from_;
  copy_count& counted_;
  unique_fd root_;
  std::deque<waiting_directory> waiting_;
};

class tree_walker : paired_trees {
public:
  tree_walker(sync_session& to, const source_tree& from, time_t suspect_since, copy_count& counted)
      : paired_trees{to, from, counted}, suspect_since_{suspect_since} {}

  outcome<std::vector<std::string>> run() && {
    TRY(walk([&](const auto& directory) { return copy_directory(directory); }));
    TRY(to_.flush());
    return std::move(unstable_);
  }

private:
  using source_inode = std::pair<dev_t, ino_t>;

  outcome<void> remove_on_server(const std::string& path, const listed_entry& there) {
    if (S_ISDIR(there.entry.mode))
      for (auto inside = TRY(take_listing(path, TRY(ask_listing(path, 0)))); auto& [name, each] : inside)
        if (name != ".") TRY(remove_on_server(child_path(path, name), each));
    ++counted_.changed_files;
    return to_.tell(syncing::request::remove, path);
  }

  outcome<void> set_entry(const std::string& path, const syncing::entry& it) {
    return to_.tell(syncing::request::entry, path, [&](auto& out) { syncing::put_entry(out, it); });
  }

  // A write through a mapping changes a file's times only if its page is clean. Those of a tmpfs never are.
  outcome<void> clean_pages(dev_t device) {
    if (!cleaned_.insert(device).second) return {};
    auto directory = TRY(open_path(".", O_RDONLY | O_DIRECTORY));
    struct statfs system {};
    if (fstatfs(directory.get(), &system) != 0 || system.f_type == TMPFS_MAGIC || syncfs(directory.get()) != 0)
      untimed_.insert(device);
    return {};
  }

  outcome<void> copy_directory(const waiting_directory& directory) {
    auto there = TRY(take_listing(directory.path, directory.ticket));
    struct stat facts {};
    syncing::entry own;
    if (!TRY(enter(directory.path)) || !TRY(look_at(".", directory.path, facts, own)))
      return unstable_.push_back(directory.path), outcome<void>{};
    TRY(clean_pages(facts.st_dev));
    auto itself = there.extract(".");
    auto changes = counted_.changed_files;
    std::error_code problem;
    for (std::filesystem::directory_iterator at{".", problem}, end; !problem && at != end; at.increment(problem)) {
      std::string name = at->path().filename();
      auto known = there.extract(name);
      TRY(copy_entry(name, child_path(directory.path, name), known ? &known.mapped() : nullptr));
    }
    if (problem) return fail_errno(problem.value(), "Cannot read " + child_path(from_.root, directory.path));
    for (auto& [name, each] : there) TRY(remove_on_server(child_path(directory.path, name), each));
    if (changes == counted_.changed_files && itself && itself.mapped().entry == own) return {};
    return set_entry(directory.path, own);
  }

  // What is left out may be a mount that hangs, so it is not looked at.
  outcome<void> leave_out(const std::string& path, const listed_entry* there) {
    if (there) return {};
    ++counted_.changed_files;
    return set_entry(path, {.mode = S_IFDIR | (path == "tmp" || path == "var/tmp" ? 01777u : 0755u)});
  }

  // Whether the server's entry can be updated in place. Two of its names must not stay one file if the source has two.
  bool can_reuse(const listed_entry& there, const syncing::entry& wanted, source_inode inode) {
    if ((there.entry.mode & S_IFMT) != (wanted.mode & S_IFMT) || there.entry.target != wanted.target) return false;
    if (S_ISDIR(wanted.mode)) return true;
    if (auto first = first_names_.find(inode); first != first_names_.end()) return first->second.second == there.inode;
    return there.links == 1 || owners_.try_emplace(there.inode, inode).first->second == inode;
  }

  outcome<void> copy_entry(const std::string& name, const std::string& path, const listed_entry* there) {
    struct stat facts {};
    syncing::entry wanted;
    if (auto out = from_.left_out.find(path); out != from_.left_out.end())
      return out->second ? leave_out(path, there) : outcome<void>{};
    bool is_copied = TRY(look_at(name, path, facts, wanted)) && !S_ISCHR(facts.st_mode) && !S_ISBLK(facts.st_mode) &&
                     !S_ISSOCK(facts.st_mode);
    source_inode inode{facts.st_dev, facts.st_ino};
    if (there && (!is_copied || !can_reuse(*there, wanted, inode)))
      TRY(remove_on_server(path, *std::exchange(there, nullptr)));
    if (!is_copied) return {};
    if (S_ISDIR(facts.st_mode)) {
      waiting_.push_back({path, !there});
      if (there) return {};
    } else if (facts.st_nlink > 1) {
      auto [first, is_first] = first_names_.try_emplace(inode, path, there ? there->inode : 0);
      if (!is_first && there) return {};
      if (!is_first)
        return ++counted_.changed_files, to_.tell(syncing::request::link, path,
                                                  [&, &first = first](auto& out) { out.text(first->second.first); });
    }
    // A program may restore the time of a file that it has changed, or write it through a mapping.
    bool is_equal = there && there->entry == wanted,
         is_suspect = wanted.size > 0 && (facts.st_ctime >= suspect_since_ || untimed_.contains(facts.st_dev));
    if (is_equal && !is_suspect) return {};
    ++counted_.changed_files;
    if (wanted.size > 0 && !TRY(copy_content(name, path, facts, !there))) return {};
    return set_entry(path, wanted);
  }

  // False: the name no longer leads to that file.
  outcome<bool> copy_content(const std::string& name, const std::string& path, const struct stat& before, bool is_new) {
    unique_fd file{open(name.c_str(), O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC)};
    struct stat now {};
    if (!file && errno != ENOENT && errno != ELOOP)
      return fail_errno(errno, "Cannot read " + child_path(from_.root, path));
    if (!file || fstat(file.get(), &now) != 0 || now.st_ino != before.st_ino || !S_ISREG(now.st_mode)) {
      first_names_.erase({before.st_dev, before.st_ino});
      unstable_.push_back(path);
      return false;
    }
    auto size = static_cast<uint64_t>(before.st_size);
    auto blocks = file_blocks(std::move(file), child_path(from_.root, path), 0, size);
    TRY(copy_blocks(to_, path, *blocks, 0, blocks_in(size), is_new, counted_));
    if (std::vector<bool> none; !blocks->mark_changes(none) || now.st_size != before.st_size) unstable_.push_back(path);
    return true;
  }

  const time_t suspect_since_;
  std::map<source_inode, std::pair<std::string, uint64_t>> first_names_; // with the server's inode; 0: it is new
  std::map<uint64_t, source_inode> owners_;                              // of the server's inodes with several names
  std::vector<std::string> unstable_;
  std::set<dev_t> cleaned_, untimed_; // the files of the latter are always compared
};

class tree_comparer : paired_trees {
public:
  tree_comparer(sync_session& to, const source_tree& from, timespec copied_at, copy_count& counted)
      : paired_trees{to, from, counted}, copied_at_{copied_at} {}

  outcome<tree_comparison> run() && {
    TRY(walk([&](const auto& directory) { return compare_directory(directory); }));
    TRY(take_digests(0));
    for (const auto& path : other_content_)
      if (note(path)) TRY(to_.tell(syncing::request::remove, path));
    TRY(to_.flush());
    return std::move(out_);
  }

private:
  struct asked_range {
    std::string path, ours;
    uint32_t ticket;
  };

  bool is_newer(const std::string& path) const {
    struct stat facts {};
    if (fstatat(root_.get(), path.c_str(), &facts, AT_SYMLINK_NOFOLLOW | AT_EMPTY_PATH) != 0)
      return !path.empty() && is_newer(std::filesystem::path{path}.parent_path());
    return std::tie(facts.st_ctim.tv_sec, facts.st_ctim.tv_nsec) >= std::tie(copied_at_.tv_sec, copied_at_.tv_nsec);
  }

  /// Returns whether the copy is at fault.
  bool note(const std::string& path) {
    bool is_excused = is_newer(path);
    (is_excused ? out_.newer : out_.different).push_back(path);
    return !is_excused;
  }

  outcome<void> take_digests(size_t left_open) {
    for (; asked_.size() > left_open; asked_.pop_front())
      if (TRY(to_.result(asked_.front().ticket)) != asked_.front().ours) other_content_.insert(asked_.front().path);
    return {};
  }

  outcome<void> compare_content(const std::string& name, const std::string& path, uint64_t size) {
    constexpr size_t open_requests = 256;
    auto file = open_path(name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK);
    if (!file) return note(path) ? tl::unexpected{file.error()} : outcome<void>{};
    auto blocks = file_blocks(std::move(*file), child_path(from_.root, path), 0, size);
    for (uint64_t at = 0; at < size; at += syncing::block_bytes) {
      if (at % digest_range_bytes == 0) {
        TRY(take_digests(open_requests));
        auto ticket = TRY(ask_block_digests(to_, path, at, size));
        asked_.push_back({path, "", ticket});
      }
      auto bytes = std::min<uint64_t>(syncing::block_bytes, size - at);
      asked_.back().ours += block_digest(TRY(blocks->read(at, bytes)));
      counted_.shown->amount(counted_.read += bytes, 0);
    }
    return {};
  }

  outcome<void> compare_entry(const std::string& name, const std::string& path, const listed_entry* there) {
    struct stat facts {};
    syncing::entry own;
    if (from_.left_out.contains(path) || !TRY(look_at(name, path, facts, own)) || S_ISCHR(own.mode) ||
        S_ISBLK(own.mode) || S_ISSOCK(own.mode))
      return {};
    auto compared = [](const syncing::entry& it) { return std::tie(it.mode, it.uid, it.gid, it.size, it.target); };
    if (there == nullptr || compared(there->entry) != compared(own))
      note(path);
    else if (own.size > 0)
      return compare_content(name, path, own.size);
    if (there != nullptr && S_ISDIR(own.mode) && S_ISDIR(there->entry.mode)) waiting_.push_back({path, false});
    return {};
  }

  outcome<void> compare_directory(const waiting_directory& directory) {
    auto there = TRY(take_listing(directory.path, directory.ticket));
    there.erase(".");
    std::error_code problem;
    if (TRY(enter(directory.path)))
      for (std::filesystem::directory_iterator at{".", problem}, end; !problem && at != end; at.increment(problem)) {
        std::string name = at->path().filename();
        auto known = there.extract(name);
        TRY(compare_entry(name, child_path(directory.path, name), known ? &known.mapped() : nullptr));
      }
    if (problem) return fail_errno(problem.value(), "Cannot read " + child_path(from_.root, directory.path));
    for (const auto& [name, each] : there) note(child_path(directory.path, name));
    return {};
  }

  const timespec copied_at_;
  std::deque<asked_range> asked_;
  std::set<std::string> other_content_;
  tree_comparison out_;
};

} // namespace

outcome<std::vector<std::string>> copy_tree_once(sync_session& to, const source_tree& from, time_t suspect_since,
                                                 copy_count& counted) {
  return tree_walker{to, from, suspect_since, counted}.run();
}

outcome<tree_comparison> compare_tree(sync_session& to, const source_tree& from, timespec copied_at,
                                      copy_count& counted) {
  return tree_comparer{to, from, copied_at, counted}.run();
}

} // namespace troupe
