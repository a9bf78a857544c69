#include "backends/image/archives.hpp"
#include "backends/image/helper_call.hpp"
#include "tests/backends/image_archives.hpp"

#include <future>
#include <random>
#include <sys/socket.h>
#include <zlib.h>

using namespace troupe;
using namespace troupe::test;

namespace {

// Runs of noise, zeros and text, which give each type of deflate block.
std::string mixed_content(size_t size, std::mt19937& random) {
  std::string out;
  while (out.size() < size) {
    const size_t end = out.size() + random() % 300'000;
    const auto kind = random() % 3;
    if (kind == 0) out += noise(end - out.size(), static_cast<uint32_t>(random()));
    while (kind == 1 && out.size() < end) out += "line " + std::to_string(random() % 1000) + '\n';
    out.resize(end);
  }
  return out.substr(0, size);
}

std::string packed_file(const std::string& content, const std::string& how) {
  std::vector<archive_part> parts(1);
  parts[0].name = "file";
  parts[0].file = file_of(content);
  REQUIRE(futimens(parts[0].file.get(), std::array<timespec, 2>{}.data()) == 0);
  auto file = file_of("");
  auto packed = pack_archive(std::move(parts), *parse_compression(how), file, nullptr, nullptr);
  INFO((packed ? "" : packed.error().message));
  REQUIRE(packed.has_value());
  return slurp("/proc/self/fd/" + std::to_string(file.get()));
}

/// By zlib, which verifies the checksum and the size.
std::string only_gzip_member(std::string packed, size_t size_max) {
  std::string out(size_max, '\0');
  z_stream stream{};
  REQUIRE(inflateInit2(&stream, 16 + MAX_WBITS) == Z_OK);
  stream.next_in = reinterpret_cast<Bytef*>(packed.data());
  stream.avail_in = static_cast<uInt>(packed.size());
  stream.next_out = reinterpret_cast<Bytef*>(out.data());
  stream.avail_out = static_cast<uInt>(out.size());
  CHECK(inflate(&stream, Z_FINISH) == Z_STREAM_END);
  CHECK(stream.avail_in == 0);
  out.resize(stream.total_out);
  inflateEnd(&stream);
  return out;
}

std::string output_of(const std::string& command, const std::string& input) {
  scratch directory;
  spill(directory / "in", input);
  REQUIRE(run({"sh", "-c", command + R"( <"$0" >"$1")", directory / "in", directory / "out"}));
  return slurp(directory / "out");
}

/// The content of rootfs/file.
outcome<std::string> unpacked_file(const std::string& image) {
  scratch volume;
  std::filesystem::create_directory(volume / "new");
  unique_fd target{open((volume / "new").c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC)};
  auto archive = file_of(image);
  auto call = start_unpacker(unpack_program(), {archive.get()}, target.get());
  REQUIRE(call.has_value());
  return call->wait(nullptr).map([&](auto&&) { return slurp(volume / "new/rootfs/file"); });
}

} // namespace

TEST_CASE("gzip's blocks are joined into one member, whatever their content") {
  std::mt19937 random{GENERATE(range(0U, 12U))};
  auto content = mixed_content(random() % (5 << 20), random);
  auto how = "gzip-" + std::to_string(1 + random() % 9);
  INFO(how << " of " << content.size());
  auto tar = packed_file(content, "none");
  CHECK((only_gzip_member(packed_file(content, how), tar.size() + 1) == tar));
}

TEST_CASE("the usual programs read what several threads have compressed") {
  std::mt19937 random{1};
  auto content = mixed_content(9 << 20, random);
  auto [how, command] =
      GENERATE(table<std::string, std::string>({{"gzip", "gzip -d"}, {"xz-1", "xz -d"}, {"zstd-1", "zstd -d"}}));
  INFO(how);
  CHECK((output_of(command, packed_file(content, how)) == packed_file(content, "none")));
}

TEST_CASE("the highest levels stay within the packer's memory") {
  auto how = GENERATE(values<std::string>({"xz", "xz-8", "xz-9", "zstd-15", "zstd-19"}));
  INFO(how);
  CHECK(packed_file(std::string(100 << 10, 'x'), how).size() < 1000);
}

TEST_CASE("an archive may consist of several streams, with padding and other data after them") {
  std::mt19937 random{2};
  auto content = mixed_content(3 << 20, random);
  auto tar = pack(with_root({{"rootfs/file", AE_IFREG, content}}));
  auto command = GENERATE(values<std::string>({"gzip -1", "xz -0 -T2 --block-size=200KiB", "zstd -1", "pzstd -1 -q"}));
  INFO(command);
  std::string streams;
  for (size_t at = 0, size = 700; at < tar.size(); at += size, size = 1 + random() % (1 << 20))
    streams += output_of(at == 0 && command.starts_with("pzstd") ? "zstd" : command, tar.substr(at, size));
  for (const std::string& end : {std::string{}, std::string(700'000, '\0'), std::string{"a signature"}})
    CHECK((unpacked_file(streams + end).value_or("") == content));
}

TEST_CASE("an archive with a changed byte or without its checksum is refused") {
  auto content = noise(1 << 20); // it is stored as it is, so only the checksum shows the change
  auto command = GENERATE(values<std::string>({"gzip -1", "xz -0", "zstd -1"}));
  INFO(command);
  auto archive = output_of(command, pack(with_root({{"rootfs/file", AE_IFREG, content}})));
  CHECK((unpacked_file(archive).value_or("") == content));
  auto changed = archive;
  changed.at(changed.find(content.substr(500'000, 8))) ^= 1;
  for (auto& damaged : {changed, archive.substr(0, archive.size() - 3)}) {
    auto refused = unpacked_file(damaged);
    REQUIRE_FALSE(refused.has_value());
    CHECK(refused.error().code == fault::invalid);
    CHECK_THAT(refused.error().message, has_text("The archive is broken"));
  }
}

TEST_CASE("the archives that we write have a checksum") {
  auto content = noise(1 << 20);
  auto [how, command] = GENERATE(table<std::string, std::string>({{"gzip", "gzip"}, {"xz-1", "xz"}, {"zstd", "zstd"}}));
  INFO(how);
  auto archive = packed_file(content, how);
  archive.at(archive.find(content.substr(500'000, 8))) ^= 1;
  scratch directory;
  spill(directory / "damaged", archive);
  CHECK_FALSE(run({"sh", "-c", command + R"( -t <"$0" 2>/dev/null)", directory / "damaged"}));
}

TEST_CASE("the threads that compress have no capabilities, and a seccomp filter") {
  std::vector<archive_part> parts(1);
  parts[0].name = "file";
  parts[0].content = noise(4 << 20);
  int ends[2];
  REQUIRE(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) == 0);
  unique_fd ours{ends[0]}, theirs{ends[1]};
  std::promise<pid_t> starter;
  auto packing = std::async(std::launch::async, [&] {
    starter.set_value(gettid());
    return stream_archive(std::move(parts), *parse_compression("zstd"), theirs.get(), nullptr, nullptr);
  });
  char first = 0;
  CHECK(read(ours.get(), &first, 1) == 1); // the packer then waits for us
  std::string packer;
  std::ifstream{"/proc/self/task/" + std::to_string(starter.get_future().get()) + "/children"} >> packer;
  size_t threads = 0;
  std::error_code unlisted;
  for (auto& thread : std::filesystem::directory_iterator{"/proc/" + packer + "/task", unlisted}) {
    if (thread.path().filename() == packer) continue;
    auto status = slurp(thread.path() / "status");
    for (const char* line : {"Uid:\t4294967040\t", "CapPrm:\t0000000000000000", "NoNewPrivs:\t1", "Seccomp:\t2"})
      CHECK_THAT(status, has_text(line));
    ++threads;
  }
  CHECK(threads >= 3); // parallel, serial, and zstd's own
  ours.reset();
  CHECK_FALSE(packing.get().has_value());
}
