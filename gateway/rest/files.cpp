#include "actors/instances/host/volume_files.hpp"
#include "gateway/rest/instance_root.hpp"
#include "gateway/rest/request.hpp"
#include "gateway/rest/routes.hpp"
#include "gateway/views/file_events.hpp"
#include "gateway/views/file_permissions.hpp"
#include "gateway/views/json_lists.hpp"
#include "runtime/base/text.hpp"

#include <chrono>
#include <ctime>
#include <fcntl.h>
#include <format>
#include <sys/sendfile.h>
#include <sys/stat.h>

namespace troupe {
namespace {

std::string path_of(const rest_request& from) {
  auto path = from.http->parameter("path");
  if (path.empty()) return {};
  return "/" + std::string{path.substr(std::min(path.find_first_not_of('/'), path.size()))};
}

using file_work = std::function<void(const located_root&, const std::string& path)>;

void with_path(const rest_request& from, file_access access, file_work work) {
  auto path = path_of(from);
  if (path.empty()) return reply_error(from, {fault::invalid, "The parameter \"path\" is missing"});
  if (path.find('\0') != path.npos) return reply_error(from, {fault::invalid, "The path contains a NUL character"});
  with_root(from, access, [work = std::move(work), path](const located_root& root) { work(root, path); });
}

std::string go_time(int64_t seconds) {
  char text[64];
  time_t when = seconds;
  tm parts{};
  gmtime_r(&when, &parts);
  std::strftime(text, sizeof text, "%Y-%m-%d %H:%M:%S +0000 UTC", &parts);
  return text;
}

void add_headers(http_response& out, const file_info& info) {
  out.headers.emplace_back("X-LXD-uid", std::to_string(info.uid));
  out.headers.emplace_back("X-LXD-gid", std::to_string(info.gid));
  out.headers.emplace_back("X-LXD-mode", std::format("{:04o}", info.mode & 07777));
  out.headers.emplace_back("X-LXD-type", info.type == 'd' ? "directory" : info.type == 'l' ? "symlink" : "file");
  out.headers.emplace_back("X-LXD-modified", go_time(info.modified));
}

std::string quoted_name(const std::string& path) {
  auto name = path.substr(path.rfind('/') + 1);
  std::string out;
  for (char c : name)
    if (static_cast<unsigned char>(c) >= 0x20 && c != '"' && c != '\\') out += c;
  return out;
}

constexpr uint64_t small_bytes = 64 << 10;

/// A small file leaves together with the reply's head; of a larger one, or one that shrinks, the sender reads what it
/// needs.
body_part content_of(file_info& info) {
  std::string text(info.size <= small_bytes ? info.size : 0, '\0');
  if (pread(info.content.get(), text.data(), text.size(), 0) == static_cast<ssize_t>(info.size)) return text;
  return file_range{std::move(info.content), 0, info.size};
}

void send_file(const rest_request& from, const std::string& path, file_info info) {
  http_response out;
  add_headers(out, info);
  if (info.type == 'd') {
    json_list names;
    for (auto& name : info.entries) write_json_string(names.next(), name);
    out.headers.emplace_back("Content-Type", "application/json");
    out.body.emplace_back(
        R"({"type":"sync","status":"Success","status_code":200,"operation":"","error_code":0,"error":"","metadata":)" +
        std::move(names).take() + "}\n");
  } else {
    out.headers.emplace_back("Content-Type", "application/octet-stream");
    out.headers.emplace_back("Content-Disposition", "inline;filename=\"" + quoted_name(path) + "\"");
    if (info.type == 'l')
      out.body.emplace_back(info.target);
    else if (info.streamed)
      out.body.emplace_back(pipe_stream{std::move(info.content)});
    else
      out.body.push_back(content_of(info));
  }
  from.answer.send(std::move(out));
}

std::optional<uint32_t> number_header(const rest_request& from, std::string_view name, int base) {
  auto value = std::string{from.http->header(name)};
  if (value.empty()) return std::nullopt;
  return static_cast<uint32_t>(std::strtoul(value.c_str(), nullptr, base));
}

outcome<file_write> write_of(const rest_request& from) {
  file_write how;
  auto type = from.http->header("X-LXD-type");
  if (type == "directory")
    how.type = 'd';
  else if (type == "symlink")
    how.type = 'l';
  else if (!type.empty() && type != "file")
    return fail(fault::invalid, "Bad file type: " + std::string{type});
  auto write = from.http->header("X-LXD-write");
  if (!write.empty() && write != "overwrite" && write != "append")
    return fail(fault::invalid, "Bad file write mode: " + std::string{write});
  how.append = write == "append";
  how.uid = number_header(from, "X-LXD-uid", 10);
  how.gid = number_header(from, "X-LXD-gid", 10);
  how.mode = number_header(from, "X-LXD-mode", 0); // a leading 0 means octal
  if (how.mode) *how.mode &= 07777;
  if (how.type == 'd' && !how.mode) how.mode = 0750; // as LXD's
  return how;
}

/// The values of `how` that also apply to an existing file.
outcome<file_permissions> modified_permissions(const rest_request& from, const file_write& how) {
  file_permissions out;
  for (const auto& field : words_of(from.http->header("X-LXD-modify-perm"))) {
    if (field == "uid")
      out.uid = how.uid;
    else if (field == "gid")
      out.gid = how.gid;
    else if (field == "mode")
      out.mode = how.mode;
    else
      return fail(fault::invalid, "X-LXD-modify-perm must be a list of uid, gid and mode");
  }
  return how.type == 'f' ? out : file_permissions{};
}

// An instance that takes what it gets byte by byte is not waited for: at least so much of a second.
constexpr uint64_t slowest = 256 << 10;
constexpr auto patience = std::chrono::seconds{60};

/// As sendfile, which refuses a file that is only appended to.
ssize_t send_part(int to, int from, off_t& at, size_t size) {
  auto moved = sendfile(to, from, &at, size);
  if (moved >= 0 || errno != EINVAL) return moved;
  std::string part(std::min<size_t>(size, small_bytes), '\0');
  auto got = pread(from, part.data(), part.size(), at);
  moved = got > 0 ? ::write(to, part.data(), static_cast<size_t>(got)) : got;
  if (moved > 0) at += moved;
  return moved;
}

outcome<void> copy(int from, uint64_t size, int to) {
  auto end = std::chrono::steady_clock::now() + patience + std::chrono::seconds{size / slowest};
  off_t at = 0;
  while (static_cast<uint64_t>(at) < size) {
    if (std::chrono::steady_clock::now() > end)
      return fail(fault::timed_out, "The instance reads the upload too slowly");
    auto moved = send_part(to, from, at, std::min<uint64_t>(size - static_cast<uint64_t>(at), slowest));
    if (moved < 0 && errno == EINTR) continue;
    if (moved < 0) return fail_errno(errno, "Cannot write the file");
    if (moved == 0) return fail(fault::backend_failed, "The upload ended early");
  }
  return {};
}

std::string read_spool(const rest_request& from) {
  std::string out(std::min<uint64_t>(from.http->spool_size, 4096), '\0');
  auto got = pread(from.http->spool.get(), out.data(), out.size(), 0);
  out.resize(got > 0 ? static_cast<size_t>(got) : 0);
  return out;
}

void record_change(const rest_request& from, std::string_view verb, const std::string& path = {}) {
  record_file_change(from.with(), *from.head, from.parameters, verb, path);
}

} // namespace

void get_file(const rest_request& from) {
  with_path(from, file_access::read, [from](const located_root& root, const std::string& path) {
    auto info = root.driver->read_file(root, path);
    if (!info) return reply_error(from, info.error());
    if (from.http->method == "GET") tell_file_retrieved(from.with(), *from.head, from.parameters, path);
    send_file(from, path, std::move(*info));
  });
}

void post_file(const rest_request& from) {
  auto how = write_of(from);
  if (!how) return reply_error(from, how.error());
  if (how->type == 'l') how->target = read_spool(from);
  auto modified = modified_permissions(from, *how);
  if (!modified) return reply_error(from, modified.error());
  with_path(from, file_access::write, [from, how = *how, modified](const located_root& root, const std::string& path) {
    if (auto done = set_file_permissions(*root.driver, root, path, *modified); !done)
      return reply_error(from, done.error());
    auto file = root.driver->write_file(root, path, how);
    if (!file) return reply_error(from, file.error());
    if (how.type == 'f' && from.http->spool_size > 0)
      if (auto done = copy(from.http->spool.get(), from.http->spool_size, file->get()); !done)
        return reply_error(from, done.error());
    if (auto done = root.driver->finish_write(*file); !done) return reply_error(from, done.error());
    record_change(from, "pushed", path);
    reply_sync(from, "{}");
  });
}

void delete_file(const rest_request& from) {
  with_path(from, file_access::write, [from](const located_root& root, const std::string& path) {
    if (auto done = root.driver->remove_file(root, path); !done) return reply_error(from, done.error());
    record_change(from, "deleted", path);
    reply_sync(from, "{}");
  });
}

// The stock client's `file mount`: after the 101 the connection speaks SFTP. Nothing is sent before the client's first
// packet.
void get_sftp(const rest_request& from) {
  if (from.head->who.protocol == "oidc") // nothing would cut it when his rights end
    return reply_error(from, {fault::unsupported, "SFTP requires a client certificate"});
  if (from.http->header("Upgrade") != "sftp")
    return reply_error(from, {fault::invalid, "This address is for SFTP: the header \"Upgrade: sftp\" is missing"});
  if (!names_a_volume(from.parameters) && !from.http->parameter("disk").empty()) return get_vm_disk(from);
  with_root(from, file_access::write, [from](const located_root& root) {
    auto socket = root.driver->serve_sftp(root);
    if (!socket) return reply_error(from, socket.error());
    record_change(from, "session");
    from.answer.hand_over("sftp", std::move(*socket));
  });
}

} // namespace troupe
