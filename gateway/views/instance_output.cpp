#include "gateway/views/instance_output.hpp"

#include "actors/records/names.hpp"
#include "actors/records/records.hpp"
#include "backends/image/image_files.hpp"
#include "gateway/views/directory_waits.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/text.hpp"

#include <sys/stat.h>

namespace troupe {
namespace {

using output_piece = message<schema::InstanceOutput>;

struct console_file {
  unique_fd content;
  std::string id; // survives a rename, unlike the name, and is not reused, unlike the inode
  uint64_t size = 0;
};

/// The oldest first. They are opened in the other order, so a rotation in between hides none.
std::vector<console_file> console_files(const std::string& directory) {
  std::vector<console_file> out;
  for (const char* name : {"/console.log", "/console.log.1"}) {
    auto file = open_path(directory + name, O_RDONLY | O_NOFOLLOW);
    struct statx facts {};
    if (!file || statx(file->get(), "", AT_EMPTY_PATH, STATX_INO | STATX_SIZE | STATX_BTIME, &facts) != 0) continue;
    auto id = std::to_string(facts.stx_ino) + '.' + std::to_string(facts.stx_btime.tv_sec) + '.' +
              std::to_string(facts.stx_btime.tv_nsec);
    if (out.empty() || out[0].id != id) out.insert(out.begin(), {std::move(*file), id, facts.stx_size});
  }
  return out;
}

/// JSON shows bytes as text, so a character must not be cut in two.
void drop_partial_character(std::string& bytes) {
  for (size_t back = 1; back <= std::min<size_t>(3, bytes.size()); ++back) {
    const auto length = static_cast<size_t>(std::countl_one(static_cast<unsigned char>(bytes[bytes.size() - back])));
    if (length != 1) return bytes.resize(length > back ? bytes.size() - back : bytes.size());
  }
}

outcome<output_piece> read_piece(const std::string& directory, std::string_view after) {
  constexpr uint64_t piece_bytes = 256 << 10;
  auto offset = after.empty() ? 0 : parse_number<uint64_t>(after.substr(after.find('-') + 1));
  if (!offset) return fail(fault::invalid, "The parameter \"after\" must be the cursor of an earlier reply");
  const auto files = console_files(directory);
  if (files.empty()) return output_piece{};
  auto file = std::ranges::find(files, after.substr(0, after.find('-')), &console_file::id);
  const bool is_lost = file == files.end() || *offset > file->size;
  if (file == files.end()) file = files.begin();
  if (is_lost) offset = 0;
  if (*offset == file->size && file + 1 != files.end()) ++file, offset = 0;
  std::string bytes(std::min(piece_bytes, file->size - *offset), '\0');
  bytes.resize(TRY(read_at(file->content, *offset, bytes.data(), bytes.size())));
  if (file + 1 == files.end() || bytes.size() == piece_bytes) drop_partial_character(bytes);
  return output_piece::make([&](schema::InstanceOutput::Builder out) {
    out.setData(kj::arrayPtr(bytes.data(), bytes.size()).asBytes());
    out.setCursor(file->id + '-' + std::to_string(*offset + bytes.size()));
    out.setSkipped(is_lost && !after.empty());
  });
}

} // namespace

void read_output(services& with, output_request request, std::function<void(outcome<output_piece>)> then) {
  if (!with.db.read().get(table::instances, in_project(request.project, request.name)))
    return then(fail(fault::not_found, "Instance not found"));
  bool taken = with.blocking.submit([&with, request, then] {
    const auto directory = with.dir.logs + '/' + instance_key(request.project, request.name);
    auto is_empty = [](const outcome<output_piece>& piece) {
      return piece && piece->read([](auto p) { return p.getData().size() == 0; });
    };
    auto piece = read_piece(directory, request.after);
    if (!request.waits || !is_empty(piece)) return then(piece);
    // The reply has no output, so the client asks again and its permissions are checked again.
    auto wake = await_directory_change(with.io, directory, std::chrono::seconds{20}, [piece, then] { then(piece); });
    if (!wake) return then(tl::unexpected{wake.error()});
    if (!is_empty(read_piece(directory, request.after))) (*wake)();
  });
  if (!taken) then(fail(fault::busy, "The server is overloaded; try again"));
}

} // namespace troupe
