// Writes and reads the format of `rbd export-diff`, version 1, on the descriptor {"stream"}. After a banner, each
// record is a tag and little-endian numbers: f and t name snapshots, s is the size, w is data, z is zeros, and e is the
// end.
#include "backends/storage/ceph/helper/ceph_library.hpp"

#include <algorithm>
#include <cerrno>
#include <deque>
#include <future>
#include <unistd.h>

namespace troupe::ceph {
namespace {

constexpr std::string_view diff_banner = "rbd diff v1\n";
constexpr uint64_t piece_bytes = 4 << 20;  // of one request to Ceph
constexpr uint64_t block_bytes = 64 << 10; // the unit in which data is compared
constexpr size_t requests_at_once = 8, diff_name_max = 4096;

struct extent {
  uint64_t begin, end;
};

/// Runs requests side by side, and hands their results to `take` in the order of their start.
class request_window {
public:
  explicit request_window(std::function<void(const std::string&)> take) : take_{std::move(take)} {}

  void start(std::function<std::string()> request) {
    drain(requests_at_once - 1);
    running_.push_back(std::async(std::launch::async, std::move(request)));
  }
  void drain(size_t left = 0) {
    for (; running_.size() > left; running_.pop_front()) take_(running_.front().get());
  }

private:
  std::function<void(const std::string&)> take_;
  std::deque<std::future<std::string>> running_;
};

uint64_t size_of(const image_ptr& image) {
  uint64_t size = 0;
  checked(CEPH(rbd_get_size)(image.get(), &size));
  return size;
}

// What lies beyond the end of the image reads as zeros.
std::string read_extent(const image_ptr& image, extent range) {
  std::string out(range.end - range.begin, '\0');
  auto end = std::min(range.end, size_of(image));
  if (range.begin >= end) return out;
  auto got = CEPH(rbd_read)(image.get(), range.begin, end - range.begin, out.data());
  if (got != static_cast<ssize_t>(end - range.begin)) throw failure{got < 0 ? static_cast<int>(-got) : EIO};
  return out;
}

// ---- export

std::string little_endian(uint64_t number, size_t bytes = 8) {
  std::string out;
  for (; out.size() < bytes; number >>= 8) out += static_cast<char>(number);
  return out;
}

std::string name_record(char tag, const std::string& name) { return tag + little_endian(name.size(), 4) + name; }

void write_stream(int stream, std::string_view bytes) {
  while (!bytes.empty()) {
    auto put = write(stream, bytes.data(), bytes.size());
    if (put < 0 && errno != EINTR) throw failure{errno};
    bytes.remove_prefix(put < 0 ? 0 : static_cast<size_t>(put));
  }
}

image_ptr open_snapshot(connection& to, const json& address) {
  auto image = open_image(to, address, false);
  checked(CEPH(rbd_snap_set_by_id)(image.get(), address.at("snapshot")));
  return image;
}

/// Adds what has changed since the snapshot `from`; without one, all that was ever written, also in the parents.
void add_extents(const image_ptr& image, const char* from, std::vector<extent>& into) {
  auto add = [](uint64_t at, size_t bytes, int, void* all) {
    static_cast<std::vector<extent>*>(all)->push_back({at, at + bytes});
    return 0;
  };
  if (auto size = size_of(image)) checked(CEPH(rbd_diff_iterate2)(image.get(), from, 0, size, 1, 0, add, &into));
}

/// Ascending, without overlaps, within `size`, and none larger than one request.
std::vector<extent> in_pieces(std::vector<extent> all, uint64_t size) {
  std::ranges::sort(all, {}, &extent::begin);
  std::vector<extent> out;
  for (auto each : all)
    for (auto at = std::max(each.begin, out.empty() ? 0 : out.back().end); at < std::min(each.end, size);) {
      out.push_back({at, std::min({each.end, size, at + piece_bytes})});
      at = out.back().end;
    }
  return out;
}

/// The records that turn `before` into `now`, which starts at `offset`. An empty `before` is unknown.
std::string records_of(uint64_t offset, std::string_view now, std::string_view before) {
  auto tag_at = [&](size_t at) {
    auto block = now.substr(at, block_bytes);
    if (!before.empty() && block == before.substr(at, block_bytes)) return '\0';
    return block.find_first_not_of('\0') == block.npos ? 'z' : 'w';
  };
  std::string out;
  for (size_t at = 0, end = 0; at < now.size(); at = end) {
    char tag = tag_at(at);
    do end = std::min(end + block_bytes, now.size());
    while (end < now.size() && tag_at(end) == tag);
    if (tag) out += tag + little_endian(offset + at) + little_endian(end - at);
    if (tag == 'w') out += now.substr(at, end - at);
  }
  return out;
}

// ---- import

[[noreturn]] void refuse_diff(const std::string& why) { throw failure{EINVAL, "the RBD diff " + why}; }

std::string read_stream(int stream, size_t bytes) {
  std::string out(bytes, '\0');
  for (size_t done = 0; done < bytes;) {
    auto got = read(stream, out.data() + done, bytes - done);
    if (got == 0) refuse_diff("ends too early");
    if (got < 0 && errno != EINTR) throw failure{errno};
    done += got < 0 ? 0 : static_cast<size_t>(got);
  }
  return out;
}

uint64_t read_number(int stream, size_t bytes = 8) {
  auto text = read_stream(stream, bytes);
  uint64_t out = 0;
  for (auto at = text.rbegin(); at != text.rend(); ++at) out = out << 8 | static_cast<unsigned char>(*at);
  return out;
}

struct diff_header {
  std::string from, to;
  std::optional<uint64_t> size;
  char next_tag = 0;
};

diff_header read_header(int stream) {
  if (read_stream(stream, diff_banner.size()) != diff_banner) refuse_diff("is not of version 1");
  for (diff_header out;;) {
    out.next_tag = read_stream(stream, 1)[0];
    if (out.next_tag == 's') {
      out.size = read_number(stream);
    } else if (out.next_tag == 'f' || out.next_tag == 't') {
      auto length = read_number(stream, 4);
      if (length > diff_name_max) refuse_diff("has a snapshot name that is too long");
      (out.next_tag == 'f' ? out.from : out.to) = read_stream(stream, length);
    } else {
      return out;
    }
  }
}

// Records never overlap, so the order of their writes does not matter.
void apply_records(const image_ptr& image, int stream, char tag, uint64_t size) {
  request_window writes{[](const std::string&) {}};
  for (; tag != 'e'; tag = read_stream(stream, 1)[0]) {
    if (tag != 'w' && tag != 'z') refuse_diff("has an unknown record");
    auto at = read_number(stream), left = read_number(stream);
    if (at > size || left > size - at) refuse_diff("writes beyond its size");
    for (uint64_t bytes = 0; left > 0; at += bytes, left -= bytes) {
      bytes = std::min(left, piece_bytes);
      writes.start([&image, at, bytes, data = read_stream(stream, tag == 'w' ? bytes : 0)] {
        auto done = data.empty() ? CEPH(rbd_write_zeroes)(image.get(), at, bytes, 0, 0)
                                 : CEPH(rbd_write)(image.get(), at, bytes, data.data());
        return done < 0 ? throw failure{static_cast<int>(-done)} : std::string{};
      });
    }
  }
  writes.drain();
}

std::string file_system_in(const image_ptr& image) {
  struct signature {
    const char* type;
    uint64_t offset;
    std::string_view magic;
  };
  constexpr signature known[] = {{"xfs", 0, "XFSB"}, {"ext4", 0x438, "\x53\xef"}, {"btrfs", 0x10040, "_BHRfS_M"}};
  for (auto& [type, offset, magic] : known)
    if (read_extent(image, {offset, offset + magic.size()}) == magic) return type;
  return {};
}

} // namespace

// A snapshot, {"to": its name in the stream}, and optionally {"base": a snapshot, "from": the name of that}.
// Ceph knows the changes only between snapshots of one image. Others are read and compared.
json export_diff(connection& to, const json& request) {
  int stream = request.at("stream");
  bool has_base = request.contains("base");
  auto image = open_snapshot(to, request);
  auto base = has_base ? open_snapshot(to, request["base"]) : image_ptr{nullptr, nullptr};
  bool descends = has_base && request["base"].at("id") == request.at("id") &&
                  request["base"].at("snapshot") < request.at("snapshot");
  std::vector<extent> extents;
  add_extents(image, descends ? snapshot_name(image, request["base"]).c_str() : nullptr, extents);
  if (has_base && !descends) add_extents(base, nullptr, extents);
  write_stream(stream, std::string{diff_banner} + (has_base ? name_record('f', request.at("from")) : "") +
                           name_record('t', request.at("to")) + 's' + little_endian(size_of(image)));
  request_window reads{[stream](const std::string& records) { write_stream(stream, records); }};
  for (auto piece : in_pieces(std::move(extents), size_of(image)))
    reads.start([&, piece] {
      auto now = read_extent(image, piece);
      return records_of(piece.begin, now,
                        descends   ? ""
                        : has_base ? read_extent(base, piece)
                                   : std::string(now.size(), '\0'));
    });
  reads.drain();
  write_stream(stream, "e");
  return 0;
}

// An image, {"from": the snapshot that the diff must start from, "bytes_max"}: {"to", "bytes", "file_system"}.
json import_diff(connection& to, const json& request) {
  int stream = request.at("stream");
  auto header = read_header(stream);
  if (request.at("from") != header.from) refuse_diff("does not start from the snapshot that was sent before it");
  if (!header.size || *header.size > request.at("bytes_max")) refuse_diff("has no size, or one that is too large");
  auto image = open_image(to, request, true);
  if (*header.size != size_of(image)) checked(CEPH(rbd_resize)(image.get(), *header.size));
  apply_records(image, stream, header.next_tag, *header.size);
  checked(CEPH(rbd_flush)(image.get()));
  return {{"to", header.to}, {"bytes", *header.size}, {"file_system", file_system_in(image)}};
}

} // namespace troupe::ceph
