#include "backends/instance/helper/confined.hpp"
#include "backends/instance/helper/sftp.hpp"
#include "backends/transfer/stream/send_stream.hpp"
#include "tests/fuzz/target.hpp"

#include <cstring>
#include <endian.h>
#include <fcntl.h>
#include <sys/mman.h>
#include <sys/mount.h>
#include <sys/socket.h>
#include <unistd.h>

namespace troupe::fuzz {
namespace {

// A mutated command would nearly always fail at its CRC, so the target computes the CRCs.
std::string with_checksums(std::string stream) {
  constexpr size_t stream_head = 17, command_head = 10, checksum_at = 6;
  for (size_t at = stream_head; at + command_head <= stream.size();) {
    uint32_t length = 0, sum = 0;
    std::memcpy(&length, &stream[at], sizeof length);
    size_t end = at + command_head + le32toh(length);
    if (end > stream.size()) break;
    std::memset(&stream[at + checksum_at], 0, sizeof sum);
    for (size_t i = at; i < end; ++i) {
      sum ^= static_cast<unsigned char>(stream[i]);
      for (int bit = 0; bit < 8; ++bit) sum = (sum >> 1) ^ ((sum & 1) * 0x82f63b78);
    }
    sum = htole32(sum);
    std::memcpy(&stream[at + checksum_at], &sum, sizeof sum);
    at = end;
  }
  return stream;
}

bool btrfs_stream(std::string_view input) {
  unique_fd file{memfd_create("stream", MFD_CLOEXEC)};
  auto bytes = with_checksums(std::string{input});
  require(pwrite(file.get(), bytes.data(), bytes.size(), 0) == static_cast<ssize_t>(bytes.size()),
          "the input is stored");
  for (send_stream stream{file.get()};;) {
    auto command = stream.next();
    if (!command) return false;
    std::string touched; // lets ASan check each view
    for (auto view : {command->path, command->to, command->link, command->xattr, command->data, command->clone_path})
      touched += view;
    require(touched.size() <= stream.bytes() && stream.bytes() <= input.size(), "a command is within the input");
    if (command->verb == send_verb::end) return true;
  }
}

// A small tmpfs that is mounted nowhere: ".." cannot leave it, and it is freed with the descriptor.
unique_fd empty_root() {
  unique_fd context{fsopen("tmpfs", FSOPEN_CLOEXEC)};
  bool created = context && fsconfig(context.get(), FSCONFIG_SET_STRING, "size", "1m", 0) == 0 &&
                 fsconfig(context.get(), FSCONFIG_CMD_CREATE, nullptr, nullptr, 0) == 0;
  unique_fd root{created ? fsmount(context.get(), FSMOUNT_CLOEXEC, MOUNT_ATTR_NODEV | MOUNT_ATTR_NOEXEC) : -1};
  require(static_cast<bool>(root), "a tmpfs can be created (this target needs root)");
  return root;
}

// The session counts as accepted if it has created the file "f". It ends early when its replies fill the socket.
bool sftp_session(std::string_view input) {
  int ends[2];
  require(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, ends) == 0, "a socket pair is created");
  unique_fd client{ends[0]}, server{ends[1]}, root = empty_root(), proc = files::open_proc_self_fd();
  require(write(client.get(), input.data(), input.size()) >= 0, "the input is sent");
  shutdown(client.get(), SHUT_WR);
  static_cast<void>(files::serve_sftp(server.get(), root.get(), proc.get(), 65'536));
  return faccessat(root.get(), "f", F_OK, AT_SYMLINK_NOFOLLOW) == 0;
}

const registration stream_targets[] = {{"send_stream", btrfs_stream}, {"sftp", sftp_session}};

} // namespace
} // namespace troupe::fuzz
