// The floor of work on a tree of files, for distribution_bench.py: only the kernel's and libdeflate's part, on several
// threads that never wait for each other, and with a sync. There is no archive format, order, validation or sandbox.
//   bench_tree pack|unpack|copy TREE TWIN TARGET THREADS
// TWIN has the same files, and is read while the clock runs; listing TREE leaves it out of the caches. TARGET is an
// empty directory. Prints milliseconds.

#include "backends/storage/writeback.hpp"

#include <atomic>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <functional>
#include <libdeflate.h>
#include <set>
#include <string>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <thread>
#include <unistd.h>
#include <vector>

namespace {

namespace fs = std::filesystem;

constexpr size_t piece_bytes = 1 << 20;
constexpr int deflate_level = 3; // as in gzip_compressor.cpp

struct entry {
  std::string path, link;
  struct stat facts {};
};

/// Consecutive files, which one thread handles.
struct piece {
  std::vector<entry> files;
  size_t size = 0;
  std::string deflated;
};

struct listing {
  std::vector<entry> directories;
  std::vector<piece> pieces;
  size_t threads = 1;
};

template <class Number>
Number checked(Number result, const std::string& what) {
  if (result >= 0) return result;
  std::perror(what.c_str());
  std::_Exit(1);
}

int open_directory(const char* path) { return checked(open(path, O_RDONLY | O_DIRECTORY), path); }

size_t content_size(const entry& of) { return S_ISREG(of.facts.st_mode) ? static_cast<size_t>(of.facts.st_size) : 0; }

listing list_tree(const fs::path& tree) {
  listing out;
  std::set<ino_t> seen; // further names of a file are left out
  for (const auto& found : fs::recursive_directory_iterator{tree}) {
    entry one{found.path().lexically_relative(tree), found.is_symlink() ? fs::read_symlink(found) : ""};
    checked(lstat(found.path().c_str(), &one.facts), one.path);
    if (S_ISDIR(one.facts.st_mode)) out.directories.push_back(one);
    if ((!S_ISREG(one.facts.st_mode) && one.link.empty()) || !seen.insert(one.facts.st_ino).second) continue;
    if (out.pieces.empty() || out.pieces.back().size >= piece_bytes) out.pieces.emplace_back();
    out.pieces.back().size += content_size(one);
    out.pieces.back().files.push_back(one);
  }
  return out;
}

void in_parallel(listing& all, const std::function<void(piece&)>& work) {
  std::atomic<size_t> next = 0;
  std::vector<std::jthread> threads(all.threads);
  for (auto& thread : threads)
    thread = std::jthread{[&] {
      for (size_t at = next++; at < all.pieces.size(); at = next++) work(all.pieces[at]);
    }};
}

/// A buffer of this thread.
char* scratch(size_t size) {
  thread_local std::string buffer;
  if (buffer.size() < size) buffer.resize(size);
  return buffer.data();
}

std::string_view read_and_deflate(int from, const piece& part) {
  thread_local auto* const deflater = libdeflate_alloc_compressor(deflate_level);
  const size_t bound = libdeflate_deflate_compress_bound(deflater, part.size);
  char *const plain = scratch(part.size + bound), *end = plain;
  for (const auto& file : part.files) {
    if (!file.link.empty()) continue;
    const int fd = checked(openat(from, file.path.c_str(), O_RDONLY | O_NOATIME), file.path);
    end += checked(read(fd, end, content_size(file)), file.path);
    close(fd);
  }
  return {plain + part.size, libdeflate_deflate_compress(deflater, plain, part.size, plain + part.size, bound)};
}

void create_file(int in, const entry& file, const std::function<ssize_t(int)>& fill) {
  if (!file.link.empty())
    return static_cast<void>(checked(symlinkat(file.link.c_str(), in, file.path.c_str()), file.path));
  const int fd = checked(openat(in, file.path.c_str(), O_WRONLY | O_CREAT | O_EXCL, file.facts.st_mode), file.path);
  const timespec times[] = {file.facts.st_mtim, file.facts.st_mtim};
  if (checked(fill(fd), file.path) >= troupe::early_writeback_min) troupe::start_writeback(fd);
  checked(futimens(fd, times), file.path);
  close(fd);
}

void create_directories(int in, const listing& all) {
  for (const auto& each : all.directories) checked(mkdirat(in, each.path.c_str(), each.facts.st_mode), each.path);
}

void pack(listing& all, int from, int target) {
  const int archive = checked(openat(target, "archive", O_WRONLY | O_CREAT | O_EXCL | O_APPEND, 0600), "archive");
  in_parallel(all, [&](piece& part) {
    const auto bytes = read_and_deflate(from, part);
    checked(write(archive, bytes.data(), bytes.size()), "archive");
    troupe::start_writeback(archive);
  });
}

void unpack(listing& all, int target) {
  create_directories(target, all);
  in_parallel(all, [&](piece& part) {
    thread_local auto* const inflater = libdeflate_alloc_decompressor();
    char* plain = scratch(part.size);
    if (libdeflate_deflate_decompress(inflater, part.deflated.data(), part.deflated.size(), plain, part.size,
                                      nullptr) != LIBDEFLATE_SUCCESS)
      std::abort();
    for (const auto& file : part.files) {
      create_file(target, file, [&](int fd) { return write(fd, plain, content_size(file)); });
      plain += content_size(file);
    }
  });
}

void copy(listing& all, int from, int target) {
  create_directories(target, all);
  in_parallel(all, [&](piece& part) {
    for (const auto& file : part.files)
      create_file(target, file, [&](int fd) {
        const int source = checked(openat(from, file.path.c_str(), O_RDONLY | O_NOATIME), file.path);
        const auto sent = sendfile(fd, source, nullptr, content_size(file));
        close(source);
        return sent;
      });
  });
}

} // namespace

int main(int count, char** words) {
  const std::string_view mode = count == 6 ? words[1] : "";
  if (mode != "pack" && mode != "unpack" && mode != "copy") {
    std::fputs("usage: bench_tree pack|unpack|copy TREE TWIN TARGET THREADS\n", stderr);
    return 2;
  }
  auto all = list_tree(words[2]);
  all.threads = std::stoul(words[5]);
  const int twin = open_directory(words[3]), target = open_directory(words[4]);
  if (mode == "unpack") in_parallel(all, [&](piece& part) { part.deflated = read_and_deflate(twin, part); });
  sync();
  const auto begin = std::chrono::steady_clock::now();
  if (mode == "pack") pack(all, twin, target);
  if (mode == "unpack") unpack(all, target);
  if (mode == "copy") copy(all, twin, target);
  checked(syncfs(target), words[4]);
  std::printf("%.1f\n", std::chrono::duration<double, std::milli>(std::chrono::steady_clock::now() - begin).count());
}
