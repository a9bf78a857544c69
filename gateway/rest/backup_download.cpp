#include "gateway/rest/backup_download.hpp"

#include "actors/operations/operation_record.hpp"
#include "actors/storage/backup_files.hpp"

#include <sys/stat.h>

namespace troupe {
namespace {

http_response file_response(unique_fd file, const std::string& name) {
  struct stat info {};
  auto size = fstat(file.get(), &info) == 0 ? static_cast<uint64_t>(info.st_size) : 0;
  http_response out;
  out.headers.emplace_back("Content-Type", "application/octet-stream");
  if (!name.empty()) out.headers.emplace_back("Content-Disposition", "inline;filename=" + name);
  out.body.emplace_back(file_range{std::move(file), 0, size});
  return out;
}

} // namespace

void send_backup(const rest_request& from, const std::string& file, const std::string& shown) {
  bool taken = from.with().blocking.submit([from, file, shown] {
    auto opened = open_backup(from.with(), file);
    if (!opened) return reply_error(from, opened.error());
    // A browser prefers the header's name to that of the page's link, which has the instance and the suffix.
    bool browser = !from.http->header("Sec-Fetch-Mode").empty();
    from.answer.send(file_response(std::move(*opened), browser ? "" : shown));
  });
  if (!taken) reply_error(from, {fault::busy, "The server is overloaded; try again"});
}

bool wants_backup_stream(const rest_request& from) { return from.http->header("Accept") == "application/octet-stream"; }

void send_backup_stream(const rest_request& from, const outcome<std::shared_ptr<saga>>& plan) {
  auto reader = plan.and_then([](auto& work) { return stream_instead(*work); });
  if (!reader) return reply_error(from, reader.error());
  auto begun = [from, reader = *reader](const outcome<operation_record>& record) {
    if (!record) return reply_error(from, record.error());
    http_response out;
    out.headers.emplace_back("Content-Type", "application/octet-stream");
    out.headers.emplace_back("Location", "/1.0/operations/" + id_of(*record));
    out.body.emplace_back(pipe_stream{std::move(*reader)});
    from.answer.send(std::move(out));
  };
  ask<operation_record>(from, role::operations, begun, begin_saga{*plan});
}

} // namespace troupe
