#include "gateway/views/file_permissions.hpp"

#include "backends/instance/job_answer.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/sftp_packet.hpp"

#include <sys/stat.h>

namespace troupe {
namespace {

namespace sftp = files::sftp;

constexpr uint32_t sftp_has_size = 1, sftp_has_owner = 2, sftp_has_mode = 4;

tl::unexpected<error> bad_sftp_reply() { return fail(fault::backend_failed, "the instance sent no valid reply"); }

outcome<std::string> receive_sftp_bytes(int socket, size_t size) {
  constexpr size_t reply_bytes_max = 4096; // a guest chooses the size
  if (size == 0 || size > reply_bytes_max) return bad_sftp_reply();
  std::string out(size, '\0');
  ssize_t got = 0;
  do got = ::recv(socket, out.data(), size, MSG_WAITALL);
  while (got < 0 && errno == EINTR);
  if (got != static_cast<ssize_t>(size)) return bad_sftp_reply();
  return out;
}

outcome<std::string> call_sftp(int socket, sftp::writer request) {
  TRY(write_all(socket, std::move(request).take(), "to the instance"));
  auto length = TRY(receive_sftp_bytes(socket, sizeof(uint32_t)));
  return receive_sftp_bytes(socket, sftp::reader{length}.u32());
}

outcome<void> expect_sftp_status(const std::string& reply, sftp::status expected) {
  sftp::reader in{reply};
  auto type = static_cast<sftp::kind>(in.byte());
  in.u32(); // the request's ID
  auto status = static_cast<sftp::status>(in.u32());
  if (!in.good() || type != sftp::kind::status) return bad_sftp_reply();
  if (status == expected) return {};
  if (status == sftp::status::permission_denied) return fail(fault::forbidden, "permission denied");
  return fail(fault::invalid, "the instance has no such user or group, or its file system refuses the change");
}

outcome<void> set_permissions_by_sftp(int socket, const std::string& path, const file_permissions& wanted) {
  constexpr uint32_t version = 3;
  TRY(call_sftp(socket, sftp::writer{sftp::kind::init}.u32(version)));
  auto found = TRY(call_sftp(socket, sftp::writer{sftp::kind::stat}.u32(1).text(path)));
  sftp::reader in{found};
  if (static_cast<sftp::kind>(in.byte()) != sftp::kind::attrs)
    return expect_sftp_status(found, sftp::status::no_such_file);
  in.u32(); // the request's ID
  auto fields = in.u32();
  if ((fields & sftp_has_size) != 0) in.u64();
  auto uid = in.u32(), gid = in.u32(), mode = in.u32();
  if (!in.good() || (fields & sftp_has_owner) == 0 || (fields & sftp_has_mode) == 0) return bad_sftp_reply();
  if (!S_ISREG(mode)) return {};
  bool sets_owner = wanted.uid.value_or(uid) != uid || wanted.gid.value_or(gid) != gid;
  sftp::writer change{sftp::kind::setstat};
  change.u32(2).text(path).u32((sets_owner ? sftp_has_owner : 0) | (wanted.mode ? sftp_has_mode : 0));
  if (sets_owner) change.u32(wanted.uid.value_or(uid)).u32(wanted.gid.value_or(gid));
  if (wanted.mode) change.u32(*wanted.mode);
  return expect_sftp_status(TRY(call_sftp(socket, std::move(change))), sftp::status::ok);
}

// The session of a stopped container has mounted its layers, which the write mounts next.
outcome<void> end_sftp_session(int socket) {
  ::shutdown(socket, SHUT_WR);
  char byte = 0;
  while (::recv(socket, &byte, 1, 0) < 0)
    if (errno != EINTR) return fail_errno(errno, "Cannot end the SFTP session in the instance");
  return {};
}

} // namespace

outcome<void> set_file_permissions(instance_driver& driver, const file_root& root, const std::string& path,
                                   const file_permissions& wanted) {
  if (!wanted.uid && !wanted.gid && !wanted.mode) return {};
  constexpr uint32_t reply_seconds = 60;
  auto socket = TRY(driver.serve_sftp(root));
  limit_waiting(socket.get(), reply_seconds);
  auto done = set_permissions_by_sftp(socket.get(), path, wanted);
  if (done) return end_sftp_session(socket.get());
  return fail(done.error().code, "Cannot set the owner or mode of " + path + ": " + done.error().message);
}

} // namespace troupe
