#include "backends/instance/qemu/nbd_status.hpp"

#include "messages/try.hpp"

#include <chrono>
#include <poll.h>
#include <sys/socket.h>

namespace troupe::qemu {
namespace {

// The numbers of the NBD protocol's specification.
namespace nbd {
constexpr uint64_t option_magic = 0x49484156454f5054, request_magic = 0x25609513, chunk_magic = 0x668e33ef;
constexpr uint64_t fixed_newstyle_without_zeroes = 3;
constexpr uint64_t export_name = 1, structured_reply = 8, set_meta_context = 10; // options
constexpr uint64_t acknowledged = 1, meta_context = 4;                           // their replies
constexpr uint64_t block_status = 7, empty_chunk = 0, status_chunk = 5, last_chunk = 1;
constexpr uint64_t request_bytes = 1 << 30, reply_max = 16 << 20, ranges_max = 1 << 22;
constexpr std::chrono::seconds patience{60};
} // namespace nbd

std::string big_endian(uint64_t value, size_t bytes) {
  std::string out(bytes, 0);
  for (; bytes > 0; value >>= 8) out[--bytes] = static_cast<char>(value);
  return out;
}

uint64_t nbd_number(std::string_view bytes, size_t offset, size_t size) {
  uint64_t out = 0;
  for (unsigned char byte : bytes.substr(offset, size)) out = out << 8 | byte;
  return out;
}

class nbd_status_client {
public:
  explicit nbd_status_client(int socket) : socket_{socket} {}

  /// Returns the size of the export.
  outcome<uint64_t> open(const std::string& name, const std::string& context) {
    if (nbd_number(TRY(receive(18)), 8, 8) != nbd::option_magic) return invalid();
    TRY(send(big_endian(nbd::fixed_newstyle_without_zeroes, 4)));
    TRY(send_option(nbd::structured_reply, ""));
    TRY(expect_reply(nbd::acknowledged));
    auto with_length = [](const std::string& text) { return big_endian(text.size(), 4) + text; };
    TRY(send_option(nbd::set_meta_context, with_length(name) + big_endian(1, 4) + with_length(context)));
    TRY(expect_reply(nbd::meta_context));
    TRY(expect_reply(nbd::acknowledged));
    TRY(send_option(nbd::export_name, name));
    return nbd_number(TRY(receive(10)), 0, 8);
  }

  /// Returns the offset up to which the server has answered.
  outcome<uint64_t> read_status(uint64_t offset, uint64_t length, std::vector<disk_range>& out) {
    TRY(send(big_endian(nbd::request_magic, 4) + big_endian(nbd::block_status, 4) + big_endian(0, 8) +
             big_endian(offset, 8) + big_endian(length, 4)));
    auto reached = offset;
    for (bool is_last = false; !is_last;) {
      auto head = TRY(receive(20));
      auto type = nbd_number(head, 6, 2);
      if (nbd_number(head, 0, 4) != nbd::chunk_magic || (type != nbd::status_chunk && type != nbd::empty_chunk))
        return invalid();
      is_last = (nbd_number(head, 4, 2) & nbd::last_chunk) != 0;
      auto extents = TRY(receive(nbd_number(head, 16, 4))); // after the ID of the context
      for (size_t at = 4; at + 8 <= extents.size(); at += 8) {
        if ((nbd_number(extents, at + 4, 4) & 1) != 0) out.push_back({reached, nbd_number(extents, at, 4)});
        reached += nbd_number(extents, at, 4);
      }
      if (out.size() > nbd::ranges_max) return invalid();
    }
    return reached > offset ? outcome<uint64_t>{reached} : invalid();
  }

private:
  static tl::unexpected<error> invalid() {
    return fail(fault::backend_failed, "QEMU's NBD server sent an invalid reply");
  }

  // Requests are small, and each is answered before the next, so the socket has room.
  outcome<void> send(const std::string& bytes) const {
    if (::send(socket_, bytes.data(), bytes.size(), MSG_NOSIGNAL | MSG_DONTWAIT) == static_cast<ssize_t>(bytes.size()))
      return {};
    return fail_errno(errno, "Cannot write to QEMU's NBD server");
  }

  outcome<void> send_option(uint64_t option, const std::string& data) const {
    return send(big_endian(nbd::option_magic, 8) + big_endian(option, 4) + big_endian(data.size(), 4) + data);
  }

  outcome<void> expect_reply(uint64_t type) const {
    auto head = TRY(receive(20));
    TRY(receive(nbd_number(head, 16, 4)));
    return nbd_number(head, 12, 4) == type ? outcome<void>{} : invalid();
  }

  outcome<std::string> receive(uint64_t size) const {
    if (size > nbd::reply_max) return invalid();
    std::string out(size, 0);
    for (size_t done = 0; done < size;) {
      auto left = std::chrono::ceil<std::chrono::milliseconds>(deadline_ - std::chrono::steady_clock::now()).count();
      pollfd readable{socket_, POLLIN, 0};
      if (left <= 0 || poll(&readable, 1, static_cast<int>(left)) == 0)
        return fail(fault::timed_out, "QEMU's NBD server does not answer");
      auto got = recv(socket_, &out[done], size - done, MSG_DONTWAIT);
      if (got == 0 || (got < 0 && errno != EAGAIN && errno != EINTR)) return invalid();
      if (got > 0) done += static_cast<size_t>(got);
    }
    return out;
  }

  int socket_;
  std::chrono::steady_clock::time_point deadline_ = std::chrono::steady_clock::now() + nbd::patience;
};

} // namespace

outcome<std::vector<disk_range>> read_nbd_status(const unique_fd& socket, const std::string& name,
                                                 const std::string& context) {
  nbd_status_client client{socket.get()};
  auto size = TRY(client.open(name, context));
  std::vector<disk_range> out;
  for (uint64_t offset = 0; offset < size;)
    offset = TRY(client.read_status(offset, std::min(nbd::request_bytes, size - offset), out));
  return out;
}

} // namespace troupe::qemu
