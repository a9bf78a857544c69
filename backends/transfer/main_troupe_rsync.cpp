// Runs rsync where it sees one volume and nothing else. Descriptors: 2 complaints, 3 the tree, 4 the wire (a socket).
//   troupe-rsync send PARENT OPTION...     sends what is in the tree
//   troupe-rsync receive PARENT OPTION...  makes the tree what is sent
//   troupe-rsync describe PARENT [--changing] [--acls] [--ntacl]  sends the tree's manifest (helper/manifest.hpp)
//   troupe-rsync verify PARENT [--acls] [--ntacl]  applies a manifest to the tree
//   troupe-rsync inspect PARENT            exits with 3 if the tree has attributes that only a manifest carries,
//                                          or with --ntacl if it has Samba's ACLs
//   troupe-rsync salvage PARENT --partial-dir=NAME  after a broken receive with that option
//   (helper/unfinished_file.hpp)
// As a program that rsync takes for its remote shell (no other way leads to its protocol on the sending side), it joins
// its standard input and output with the wire.

#include "backends/transfer/helper/confine.hpp"
#include "backends/transfer/helper/manifest.hpp"
#include "backends/transfer/helper/unfinished_file.hpp"
#include "backends/transfer/trusted_attributes.hpp"

#include <algorithm>
#include <array>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <linux/magic.h>
#include <poll.h>
#include <string>
#include <string_view>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/vfs.h>
#include <vector>

using namespace troupe;

namespace {

constexpr int tree_fd = 3, wire_fd = 4;
constexpr const char* program = "/usr/bin/rsync";
constexpr int exit_has_attributes = 3;
// rsync may neither read nor write these attributes, and btrfs lists them nevertheless. The manifest carries them.
constexpr const char* not_ours = "--filter=-x trusted.*";
constexpr std::string_view partial_option = "--partial-dir=";

int refuse(const error& why) {
  std::fprintf(stderr, "%s\n", why.message.c_str());
  return 1;
}

bool is_option(std::string_view word) {
  for (std::string_view known :
       {"--xattrs", "--filter=-x security.selinux", "--delete", "--compress", "--compress-level=2", "--hard-links",
        "--acls", "--exclude=/root.img", "--checksum", "--ignore-times", "--changing", "--ntacl"})
    if (word == known) return true;
  return word.starts_with(partial_option) && word.find_first_of("/.") == word.npos;
}

[[noreturn]] void execute(std::vector<std::string> words) {
  std::vector<char*> argv;
  argv.reserve(words.size() + 1);
  for (auto& word : words) argv.push_back(word.data());
  argv.push_back(nullptr);
  char locale[] = "LC_ALL=C", path[] = "PATH=/usr/bin:/bin";
  char* environment[] = {locale, path, nullptr};
  execve(program, argv.data(), environment);
  std::fprintf(stderr, "Cannot run rsync: %s\n", std::strerror(errno));
  std::exit(127);
}

using option_list = std::vector<std::string>;

bool has(const option_list& options, std::string_view option) { return std::ranges::count(options, option) > 0; }

transfer::manifest_extras extras_of(const option_list& options) {
  return {.acls = has(options, "--acls"), .ntacl = has(options, "--ntacl")};
}

int exit_code(const outcome<void>& done) { return done ? 0 : refuse(done.error()); }

// The labels of security modules and the properties of a file system belong to the sender's host, and could not be
// written. Samba's ACL is the guest's: unless the manifest carries it, it must fail the transfer.
option_list filters_of_host_attributes() {
  option_list out{"--filter=+x security.capability", "--filter=+x security.NTACL", "--filter=-x security.*"};
  if (struct statfs target{}; statfs(".", &target) != 0 || target.f_type != BTRFS_SUPER_MAGIC)
    out.emplace_back("--filter=-x btrfs.*");
  return out;
}

int run_rsync(bool receives, option_list options) {
  // With --acls, rsync fails where a hard link replaces a directory of the base. Both sides have --checksum or neither
  // has, and given an attribute filter --xattrs carries the ACLs too.
  if (has(options, "--checksum") && has(options, "--xattrs")) std::erase(options, "--acls");
  // Given twice, it also copies the attributes in which a guest's own `rsync --fake-super` keeps owners and modes.
  if (has(options, "--xattrs")) options.emplace_back("--xattrs");
  std::ranges::replace(options, std::string{"--ntacl"}, std::string{"--filter=-x security.NTACL"});
  std::vector<std::string> words{program};
  if (receives) {
    if (auto split = has(options, "--checksum") ? transfer::remove_extra_links() : outcome<void>{}; !split)
      return refuse(split.error());
    if (dup2(wire_fd, 0) < 0 || dup2(wire_fd, 1) < 0 || close(wire_fd) != 0) return 1;
    // Nanoseconds count: else a file of the same content and second would keep its old time.
    words.insert(words.end(), {"--server", "--modify-window=-1", "-vlogDtpre.iLsfx", "--numeric-ids", "--devices",
                               "--partial", "--sparse", "--super", not_ours});
    words.insert(words.end(), options.begin(), options.end());
    std::ranges::copy(filters_of_host_attributes(), std::back_inserter(words));
    words.insert(words.end(), {".", "./"});
  } else {
    words.insert(words.end(), {"-a", "--devices", "--numeric-ids", "--partial", "--sparse", not_ours});
    words.insert(words.end(), options.begin(), options.end());
    words.insert(words.end(), {"-e", transfer::own_path, "./", "localhost:."});
  }
  execute(std::move(words));
}

int inspect(const option_list& options) {
  auto count = transfer::count_attributes(has(options, "--ntacl") ? is_ntacl : is_guests_trusted_attribute);
  if (!count) return refuse(count.error());
  return *count > 0 ? exit_has_attributes : 0;
}

int salvage(const option_list& options) {
  if (options.size() != 1 || !options[0].starts_with(partial_option)) return 2;
  return exit_code(transfer::place_unfinished_files(options[0].substr(partial_option.size())));
}

struct verb {
  std::string_view name;
  transfer::tree_use use;
  int (*run)(const option_list& options);
};
constexpr verb verbs[] = {
    {"send", transfer::tree_use::read, [](const option_list& options) { return run_rsync(false, options); }},
    {"receive", transfer::tree_use::write, [](const option_list& options) { return run_rsync(true, options); }},
    {"describe", transfer::tree_use::read_attributes,
     [](const option_list& options) {
       return exit_code(transfer::send_manifest(wire_fd, has(options, "--changing"), extras_of(options)));
     }},
    {"verify", transfer::tree_use::write_attributes,
     [](const option_list& options) { return exit_code(transfer::apply_manifest(wire_fd, extras_of(options))); }},
    {"inspect", transfer::tree_use::read_attributes, inspect},
    {"salvage", transfer::tree_use::write, salvage},
};

int work(const verb& what, int parent, const option_list& options) {
  auto ready = confinement::die_with(parent).and_then([&] { return transfer::confine(unique_fd{tree_fd}, what.use); });
  if (ready) ready = confinement::die_with(parent); // a change of identity clears the death signal
  bool runs_rsync = what.use == transfer::tree_use::read || what.use == transfer::tree_use::write;
  if (ready && !runs_rsync) ready = transfer::allow_manifest_calls_only();
  return ready ? what.run(options) : refuse(ready.error());
}

/// One direction of bytes between two descriptors.
struct flow {
  int from, to;
  bool over = false;
  size_t begin = 0, end = 0;
  std::array<char, 128 << 10> bytes{};

  short wants_read() const { return !over && begin == end ? POLLIN : 0; }
  short wants_write() const { return !over && begin < end ? POLLOUT : 0; }
  void finish() {
    over = true;
    if (to == wire_fd)
      shutdown(wire_fd, SHUT_WR);
    else
      close(to);
  }
  void read_some() {
    auto got = ::read(from, bytes.data(), bytes.size());
    if (got < 0 && errno == EINTR) return;
    if (got <= 0) return finish();
    begin = 0;
    end = static_cast<size_t>(got);
  }
  void write_some() {
    auto put = ::write(to, bytes.data() + begin, end - begin);
    if (put < 0 && (errno == EINTR || errno == EAGAIN)) return;
    if (put <= 0) return finish();
    begin += static_cast<size_t>(put);
  }
};

int join() {
  prctl(PR_SET_PDEATHSIG, SIGTERM);
  std::signal(SIGPIPE, SIG_IGN);
  static flow out{0, wire_fd}, in{wire_fd, 1};
  while (!in.over) { // rsync keeps its end open until we are gone
    pollfd waits[3] = {{out.over ? -1 : 0, out.wants_read(), 0},
                       {wire_fd, static_cast<short>(out.wants_write() | in.wants_read()), 0},
                       {in.over ? -1 : 1, in.wants_write(), 0}};
    if (poll(waits, 3, -1) < 0 && errno != EINTR) return 1;
    constexpr short ends = POLLHUP | POLLERR;
    if (out.wants_read() && waits[0].revents & (POLLIN | ends)) out.read_some();
    if (out.wants_write() && waits[1].revents & (POLLOUT | ends)) out.write_some();
    if (in.wants_read() && waits[1].revents & (POLLIN | ends)) in.read_some();
    if (in.wants_write() && waits[2].revents & (POLLOUT | ends)) in.write_some();
  }
  return 0;
}

} // namespace

int main(int argc, char** argv) {
  if (argc < 1 || std::string_view{argv[0]} == transfer::own_path) return join();
  auto* what = std::ranges::find(verbs, std::string_view{argc > 2 ? argv[1] : ""}, &verb::name);
  if (what == std::end(verbs)) return 2;
  std::vector<std::string> options{argv + 3, argv + argc};
  for (auto& option : options)
    if (!is_option(option)) return refuse({fault::invalid, "Not an option: " + option});
  return work(*what, std::atoi(argv[2]), options);
}
