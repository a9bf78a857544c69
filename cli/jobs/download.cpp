#include "cli/jobs/download.hpp"

#include "cli/base/arriving_file.hpp"
#include "cli/base/interrupt.hpp"
#include "cli/base/progress.hpp"
#include "cli/tasks/task.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"

#include <filesystem>
#include <nlohmann/json.hpp>

namespace troupe {

outcome<void> download_to(const remote& on, http_call call, const std::string& path, const std::string& subject) {
  std::error_code ignored;
  auto target = std::filesystem::absolute(path, ignored);
  if (path != "-" && std::filesystem::is_directory(target, ignored))
    return fail(fault::invalid, path + " is a directory");
  // A device, a FIFO or a link cannot be replaced by a finished file.
  auto existing = std::filesystem::symlink_status(target, ignored);
  bool is_direct = path == "-" || (std::filesystem::exists(existing) && !std::filesystem::is_regular_file(existing));
  std::optional<arriving_file> file;
  unique_fd direct;
  if (!is_direct)
    file.emplace(TRY(arriving_file::create(target.parent_path(), target.filename().string() + ".part", 0600)));
  else
    direct = path == "-" ? unique_fd{dup(STDOUT_FILENO)} : TRY(open_path(path, O_WRONLY | O_CREAT | O_TRUNC));
  interrupt stop;
  progress shown{subject};
  std::string operation;
  uint64_t received = 0;
  outcome<void> written;
  call.on_head = [&](const http_reply& head) -> outcome<void> {
    if (auto location = head.headers.find("location"); location != head.headers.end()) operation = location->second;
    return {};
  };
  call.taker = [&](std::string_view, std::string_view bytes) {
    shown.amount(received += bytes.size(), 0);
    return written = file ? file->write(bytes) : write_all(direct.get(), bytes, path);
  };
  auto done = on.at.until(stop).download(call);
  if (!done && written && done.error().code != fault::cancelled && !operation.empty())
    TRY(on.at.until(stop).finish({{"operation", operation}}));
  TRY(done);
  if (file) TRY(file->keep(target.filename()).and_then([&] { return sync_folder(target.parent_path()); }));
  if (!operation.empty()) print_notices(TRY(on.at.until(stop).get(operation)));
  return {};
}

} // namespace troupe
