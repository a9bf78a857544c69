#include "backends/instance/file_job.hpp"

#include <cerrno>
#include <fcntl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

namespace troupe {
namespace {

/// The job reads this byte when it has sent everything. If it dies with the byte unread, our read fails with a reset
/// instead of an end of file. If it is dead already, the byte cannot be sent.
outcome<void> begin_stream(const unique_fd& socket) {
  ssize_t sent = 0;
  do sent = ::send(socket.get(), "?", 1, MSG_NOSIGNAL);
  while (sent < 0 && errno == EINTR);
  return sent == 1 ? outcome<void>{} : fail(fault::backend_failed, "Reading the file in the instance failed");
}

} // namespace

void fill_write(schema::FileJob::Write::Builder to, const file_write& how) {
  auto given = [](const std::optional<uint32_t>& value) { return value ? static_cast<int64_t>(*value) : -1; };
  to.setType(static_cast<uint8_t>(how.type));
  to.setAppend(how.append);
  to.setUid(given(how.uid));
  to.setGid(given(how.gid));
  to.setMode(given(how.mode));
  to.setTarget(how.target);
}

outcome<file_info> read_info(job_reply& reply) {
  return reply.answer.read([&](auto a) -> outcome<file_info> {
    if (!a.isFile()) return fail(fault::internal, "The helper sent an invalid reply");
    auto f = a.getFile();
    file_info info;
    info.type = static_cast<char>(f.getType());
    info.uid = f.getUid();
    info.gid = f.getGid();
    info.mode = f.getMode();
    info.size = f.getSize();
    info.modified = f.getModified();
    info.target = text(f.getTarget());
    info.entries = to_vector(f.getEntries());
    info.streamed = f.getStreamed();
    if (!reply.fds.empty()) info.content = std::move(reply.fds[0]);
    if (!info.streamed) return info;
    if (auto begun = begin_stream(reply.socket); !begun) return tl::unexpected{begun.error()};
    info.content = std::move(reply.socket);
    return info;
  });
}

outcome<unique_fd> begin_upload(unique_fd file, const file_write& how) {
  if (how.append || ::ftruncate(file.get(), 0) == 0) return file;
  return fail_errno(errno, "Cannot truncate the file");
}

outcome<void> finish_upload(const unique_fd& file) {
  struct stat info {};
  if (!file) return {};
  if (::fstat(file.get(), &info) != 0) return fail_errno(errno, "Cannot write the file");
  if (!S_ISSOCK(info.st_mode)) { // NFS reports a failed write when a descriptor of the file is closed
    int copy = ::fcntl(file.get(), F_DUPFD_CLOEXEC, 0);
    return copy >= 0 && ::close(copy) == 0 ? outcome<void>{} : fail_errno(errno, "Cannot write the file");
  }
  ::shutdown(file.get(), SHUT_WR);
  auto reply = next_answer(file.get());
  return reply ? outcome<void>{} : tl::unexpected{reply.error()};
}

} // namespace troupe
