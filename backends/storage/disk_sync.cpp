#include "backends/storage/disk_sync.hpp"

#include "backends/storage/root_disk.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/sync_protocol.hpp"

#include <condition_variable>
#include <mutex>

namespace troupe {
namespace {

struct disk_sessions {
  std::mutex lock;
  std::condition_variable ended;
  std::map<std::string, int> sockets; // by disk
};
disk_sessions& sessions_on_disks() {
  static disk_sessions all;
  return all;
}

bool receive_exactly(int socket, std::string& into, size_t size) {
  into.resize(size);
  return ::recv(socket, into.data(), size, MSG_WAITALL) == static_cast<ssize_t>(size);
}

int answer_on_disk(int disk, uint64_t size, files::sftp::reader& in, std::string& result) {
  using files::sync::request;
  if (in.text() != files::sync::extension) return ENOSYS;
  auto what = static_cast<request>(in.byte());
  in.text(); // a disk has no paths
  if (what == request::write) return files::sync::answer_write(disk, in, size);
  if (what == request::digests) return files::sync::answer_digests(disk, in, result);
  if (what != request::flush) return ENOSYS;
  return ::fsync(disk) == 0 ? 0 : errno;
}

} // namespace

outcome<std::unique_ptr<disk_sync>> disk_sync::open(const std::string& path, unique_fd socket) {
  auto& all = sessions_on_disks();
  std::unique_lock lock{all.lock};
  for (auto earlier = all.sockets.find(path); earlier != all.sockets.end(); earlier = all.sockets.find(path)) {
    ::shutdown(earlier->second, SHUT_RDWR);
    all.ended.wait(lock);
  }
  all.sockets[path] = socket.get();
  lock.unlock();
  std::unique_ptr<disk_sync> out{new disk_sync{path, std::move(socket)}};
  TRY(out->lock_disk());
  return out;
}

disk_sync::~disk_sync() {
  disk_.reset();
  auto& all = sessions_on_disks();
  std::lock_guard lock{all.lock};
  all.sockets.erase(path_);
  all.ended.notify_all();
}

// QEMU's locks: byte 101 is locked by who writes, and byte 201 by who lets nobody else write.
outcome<void> disk_sync::lock_disk() {
  disk_ = TRY(open_path(path_, O_RDWR | O_NOFOLLOW));
  size_ = TRY(disk_size(disk_));
  for (off_t byte : {101, 201}) {
    struct flock own {
      .l_type = F_RDLCK, .l_whence = SEEK_SET, .l_start = byte, .l_len = 1
    };
    auto other = own;
    other.l_type = F_WRLCK;
    if (fcntl(disk_.get(), F_OFD_SETLK, &own) != 0 || fcntl(disk_.get(), F_OFD_GETLK, &other) != 0)
      return fail_errno(errno, "Cannot lock the disk " + path_);
    if (other.l_type != F_UNLCK) return fail(fault::wrong_state, "The disk is in use by a VM or by a transfer");
  }
  return {};
}

void disk_sync::serve() {
  timeval silence{300, 0};
  for (int option : {SO_RCVTIMEO, SO_SNDTIMEO})
    ::setsockopt(socket_.get(), SOL_SOCKET, option, &silence, sizeof silence);
  for (std::string packet; receive_exactly(socket_.get(), packet, 4);) {
    auto size = files::sftp::reader{packet}.u32();
    if (size > files::sync::block_bytes + 1024 || !receive_exactly(socket_.get(), packet, size)) return;
    files::sftp::reader in{packet};
    if (static_cast<files::sftp::kind>(in.byte()) != files::sftp::kind::extended) return;
    auto id = in.u32();
    std::string result;
    int number = answer_on_disk(disk_.get(), size_, in, result);
    if (!write_all(socket_.get(), files::sync::reply(id, number, result).take(), "to the client")) return;
  }
}

} // namespace troupe
