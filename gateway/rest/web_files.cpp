#include "gateway/rest/overviews.hpp"

#include "gateway/http/http_parser.hpp"

#include <algorithm>
#include <cstdlib>
#include <fcntl.h>
#include <filesystem>
#include <sstream>
#include <sys/stat.h>

namespace troupe {
namespace {

namespace fs = std::filesystem;

struct media_type {
  std::string_view ending, type;
};
constexpr media_type media_types[] = {
    {".css", "text/css"},
    {".html", "text/html; charset=utf-8"},
    {".ico", "image/x-icon"},
    {".js", "text/javascript"},
    {".json", "application/json"},
    {".map", "application/json"},
    {".png", "image/png"},
    {".svg", "image/svg+xml"},
    {".txt", "text/plain; charset=utf-8"},
    {".woff", "font/woff"},
    {".woff2", "font/woff2"},
};

std::string_view type_of(const fs::path& file) {
  for (auto& row : media_types)
    if (file.extension() == row.ending) return row.type;
  return "application/octet-stream";
}

bool stays_within(const fs::path& path) {
  return path.is_relative() && std::find(path.begin(), path.end(), "..") == path.end();
}

constexpr const char* own_policy =
    "default-src 'none'; script-src 'self' 'sha256-WOBEC53k/Frznt2TagBBRITXlj8wQ4EBJqtZlrINnmo='; style-src 'self'; "
    "img-src 'self' data: blob:; font-src 'self'; "
    "connect-src 'self'; base-uri 'none'; form-action 'self'; frame-ancestors 'none'";
constexpr const char* lxd_ui_policy = "frame-ancestors 'self'"; // it needs inline styles

struct web_folder {
  fs::path path;
  bool is_ours;
};

/// Looked for at each request: a UI that is installed or built later needs no restart.
std::optional<web_folder> find_web_folder() {
  if (auto* named = std::getenv("LXD_UI"); named && *named) return web_folder{named, false};
  std::error_code failed;
  auto programs = fs::read_symlink("/proc/self/exe", failed).parent_path();
  if (failed) return std::nullopt;
  // In a build tree; installed; and in the folder below that, from which the package's service runs its release.
  for (auto* place : {"../ui", "../../share/troupe/ui", "../../../share/troupe/ui"})
    if (fs::is_regular_file(programs / place / "index.html", failed)) return web_folder{programs / place, true};
  return std::nullopt;
}

struct web_file {
  file_range bytes;
  std::string etag;
  std::string_view encoding = {}; // empty: as it is
};

std::optional<web_file> open_file(const fs::path& path) {
  unique_fd file{::open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK)};
  struct stat info {};
  if (!file || fstat(file.get(), &info) != 0 || !S_ISREG(info.st_mode)) return std::nullopt;
  // Not the time of modification: reproducible packages give each release's index.html the same, and the same size.
  auto stamp = std::to_string(info.st_ino) + '-' + std::to_string(info.st_ctim.tv_sec) + '-' +
               std::to_string(info.st_ctim.tv_nsec) + '-' + std::to_string(info.st_size);
  file_range bytes{std::move(file), 0, static_cast<uint64_t>(info.st_size)};
  return web_file{std::move(bytes), '"' + stamp + '"'};
}

/// How much an Accept-Encoding wants that encoding: its own weight, else that of "*", else 0.
double weight_of(std::string accepted, std::string_view encoding) {
  std::erase_if(accepted, [](char c) { return c == ' ' || c == '\t'; });
  std::istringstream items{accepted};
  double of_others = 0;
  for (std::string item; std::getline(items, item, ',');) {
    auto name = item.substr(0, item.find(';'));
    auto equals = item.find('=');
    double weight = equals == item.npos ? 1 : std::strtod(item.c_str() + equals + 1, nullptr);
    if (same_text(name, encoding)) return weight;
    if (name == "*") of_others = weight;
  }
  return of_others;
}

/// The file, or the compressed one beside it that the client wants most.
std::optional<web_file> open_for(const http_request& request, const fs::path& path) {
  constexpr std::pair<std::string_view, const char*> smallest_first[] = {{"br", ".br"}, {"gzip", ".gz"}};
  auto best = open_file(path);
  if (!best) return best;
  double most = 0;
  for (auto& [encoding, ending] : smallest_first) {
    auto weight = weight_of(std::string{request.header("Accept-Encoding")}, encoding);
    auto packed = weight > most ? open_file(path.native() + ending) : std::nullopt;
    if (!packed) continue;
    best = std::move(packed);
    best->encoding = encoding;
    most = weight;
  }
  return best;
}

bool is_known_to(const http_request& request, const std::string& etag) {
  auto known = request.header("If-None-Match");
  return has_token(known, etag) || has_token(known, "W/" + etag) || known == "*"; // a proxy may have weakened it
}

/// Our build names these by their content.
bool never_changes(const web_folder& folder, const fs::path& file) {
  return folder.is_ours && file.native().starts_with("assets/");
}

http_response response_with(const http_request& request, const web_folder& folder, const fs::path& name,
                            web_file file) {
  http_response out;
  out.headers = {{"Content-Security-Policy", folder.is_ours ? own_policy : lxd_ui_policy},
                 {"X-Content-Type-Options", "nosniff"},
                 {"Vary", "Accept-Encoding"},
                 {"ETag", file.etag},
                 {"Cache-Control", never_changes(folder, name) ? "public, max-age=31536000, immutable" : "no-cache"}};
  if (folder.is_ours) out.headers.emplace_back("Referrer-Policy", "no-referrer");
  if (is_known_to(request, file.etag)) {
    out.status = 304;
    return out;
  }
  out.headers.emplace_back("Content-Type", type_of(name));
  if (!file.encoding.empty()) out.headers.emplace_back("Content-Encoding", file.encoding);
  out.body.emplace_back(std::move(file.bytes));
  return out;
}

http_response no_web_ui() {
  http_response out{404, {{"Content-Type", "text/plain; charset=utf-8"}, {"Cache-Control", "no-store"}}, {}};
  out.body.emplace_back(std::string{"No web UI is installed on this server. Its API is at /1.0.\n"});
  return out;
}

/// Addresses that are no files are the page's own, which reads them itself. A page in place of a missing asset would
/// be kept as that asset for a year.
void send_file(const rest_request& from, fs::path wanted) {
  auto folder = find_web_folder();
  if (!folder) return from.answer.send(no_web_ui());
  auto file = open_for(*from.http, folder->path / wanted);
  if (!file && !never_changes(*folder, wanted)) {
    wanted = "index.html";
    file = open_for(*from.http, folder->path / wanted);
  }
  if (!file) return reply_error(from, {fault::not_found, "not found"});
  from.answer.send(response_with(*from.http, *folder, wanted, std::move(*file)));
}

} // namespace

void get_web_file(const rest_request& from) {
  fs::path wanted = from.parameters.empty() ? "" : from.parameter(0);
  if (!stays_within(wanted) || wanted.native().find('\0') != std::string::npos)
    return reply_error(from, {fault::not_found, "not found"});
  bool taken = from.with().blocking.submit([from, wanted] { send_file(from, wanted); });
  if (!taken) reply_error(from, {fault::busy, "The server is overloaded; try again"});
}

} // namespace troupe
