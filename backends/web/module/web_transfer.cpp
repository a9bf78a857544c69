#include "backends/web/module/curl_protocols.hpp"
#include "backends/web/module/entry.hpp"
#include "backends/web/module/proxy_exemptions.hpp"
#include "backends/web/public_address.hpp"
#include "messages/release.hpp"
#include "runtime/base/text.hpp"

#include <algorithm>
#include <cstdlib>
#include <curl/curl.h>
#include <memory>
#include <optional>
#include <sys/socket.h>
#include <unistd.h>

namespace troupe {
namespace {

constexpr long connect_ms_max = 10'000;
constexpr size_t header_bytes_max = 64 << 10;
constexpr uint64_t refusal_bytes_max = 64 << 10; // of a body that nobody reads

using handle = std::unique_ptr<CURL, decltype(&curl_easy_cleanup)>;
using multi_handle = std::unique_ptr<CURLM, decltype(&curl_multi_cleanup)>;
using header_list = std::unique_ptr<curl_slist, decltype(&curl_slist_free_all)>;

/// One request, without what it redirects to.
struct exchange {
  const web_transfer& what;
  const web_receiver& to;
  CURL* curl;
  web_reply reply = {};
  bool begun = false;
  uint64_t came = 0;
  uint64_t sent = 0;
  size_t header_bytes = 0;
  std::optional<error> refused = {}; // by us

  bool is_wanted() const { return what.any_status || (reply.status >= 200 && reply.status < 300); }
};

std::string place(const exchange& of) { return shown_web_url(of.reply.url); }

// "bytes 100-199/200"
void read_range(web_reply& reply) {
  auto range = get(reply.headers, "content-range");
  auto slash = range.rfind('/');
  if (reply.status != 206 || !range.starts_with("bytes ") || slash == range.npos) return;
  reply.from = std::strtoull(range.data() + 6, nullptr, 10);
  reply.total = std::strtoull(range.data() + slash + 1, nullptr, 10);
}

// A status line begins another response, after that of a proxy or a "100 Continue".
size_t on_header_line(const char* data, size_t /*one*/, size_t size, exchange* of) {
  std::string_view line{data, size};
  if (line.starts_with("HTTP/") && !of->begun) of->reply.headers.clear();
  of->header_bytes += size;
  if (auto colon = line.find(':');
      colon != std::string_view::npos && !of->begun && of->header_bytes <= header_bytes_max)
    of->reply.headers.emplace(lower(line.substr(0, colon)), trimmed(line.substr(colon + 1), " \t\r\n"));
  return size;
}

void read_head(exchange& of) {
  long status = 0;
  curl_off_t length = 0;
  curl_easy_getinfo(of.curl, CURLINFO_RESPONSE_CODE, &status);
  curl_easy_getinfo(of.curl, CURLINFO_CONTENT_LENGTH_DOWNLOAD_T, &length);
  of.reply.status = static_cast<int>(status);
  of.reply.total = length > 0 ? static_cast<uint64_t>(length) : 0;
  read_range(of.reply);
}

outcome<void> begin(exchange& of) {
  if (std::exchange(of.begun, true)) return {};
  read_head(of);
  if (!of.is_wanted()) return {};
  if (of.reply.status == 206 && of.reply.from != of.what.from)
    return fail(fault::backend_failed, place(of) + " sent a different range of the file than was requested");
  return of.to.begin ? of.to.begin(of.reply) : outcome<void>{};
}

outcome<void> take(exchange& of, std::string_view bytes) {
  if (auto good = begin(of); !good) return good;
  of.came += bytes.size();
  if (!of.is_wanted())
    return of.came <= refusal_bytes_max
               ? outcome<void>{}
               : fail(fault::backend_failed, place(of) + " answered with status " + std::to_string(of.reply.status));
  if (of.came > of.what.bytes_max)
    return fail(fault::too_large,
                place(of) + " sent more than the limit of " + std::to_string(of.what.bytes_max) + " bytes");
  return of.to.take(bytes);
}

size_t on_bytes(char* bytes, size_t, size_t count, void* data) {
  auto& of = *static_cast<exchange*>(data);
  auto taken = take(of, {bytes, count});
  if (taken) return count;
  of.refused = taken.error();
  return CURL_WRITEFUNC_ERROR;
}

uint64_t size_of(const std::vector<web_part>& body) {
  uint64_t out = 0;
  for (auto& part : body) out += part.size;
  return out;
}

size_t on_wanted(char* into, size_t, size_t most, void* data) {
  auto& of = *static_cast<exchange*>(data);
  uint64_t begin = 0;
  for (auto& part : of.what.body) {
    auto within = of.sent - begin;
    if (within >= part.size) {
      begin += part.size;
      continue;
    }
    auto count = std::min<uint64_t>(most, part.size - within);
    auto got = part.file < 0 ? static_cast<ssize_t>(part.text.copy(into, count, within))
                             : pread(part.file, into, count, static_cast<off_t>(within));
    if (got <= 0) return CURL_READFUNC_ABORT;
    of.sent += static_cast<uint64_t>(got);
    if (of.to.sent) of.to.sent(of.sent);
    return static_cast<size_t>(got);
  }
  return 0;
}

// libcurl begins anew when a server had closed the connection that it wanted to use.
int on_seek(void* data, curl_off_t offset, int) {
  static_cast<exchange*>(data)->sent = static_cast<uint64_t>(offset);
  return CURL_SEEKFUNC_OK;
}

bool is_bound(const web_route& by, const std::string& url) {
  auto host = web_authority(url);
  return by.public_only && std::find(by.known_hosts.begin(), by.known_hosts.end(), host) == by.known_hosts.end();
}

constexpr std::string_view way_out = "; this project may use it if restricted.images.servers names it";

// The address that is really connected to, whatever a name server said a moment ago.
curl_socket_t on_socket(void* data, curlsocktype, curl_sockaddr* to) {
  auto& of = *static_cast<exchange*>(data);
  if (is_bound(of.what.by, of.reply.url) && !is_public_address(&to->addr)) {
    of.refused = error{fault::forbidden, place(of) + " does not have a public address" + std::string{way_out}};
    return CURL_SOCKET_BAD;
  }
  of.refused.reset(); // a server may have several addresses
  return socket(to->family, to->socktype | SOCK_CLOEXEC, to->protocol);
}

header_list headers_of(const web_transfer& what) {
  curl_slist* first = nullptr;
  auto add = [&](const std::string& line) { first = curl_slist_append(first, line.c_str()); };
  for (auto& line : what.headers) add(line);
  if (what.from > 0 && !what.validator.empty()) add("If-Range: " + what.validator);
  return {first, curl_slist_free_all};
}

void set_trust(CURL* to, const web_route& by) {
  if (!by.certificate.empty()) { // that one is the server's, by whatever name one calls it
    curl_blob own{const_cast<char*>(by.certificate.data()), by.certificate.size(), CURL_BLOB_COPY};
    curl_easy_setopt(to, CURLOPT_CAINFO_BLOB, &own);
    curl_easy_setopt(to, CURLOPT_CAPATH, nullptr);
    curl_easy_setopt(to, CURLOPT_SSL_VERIFYHOST, 0L);
    return;
  }
  // libcurl itself does not look at these.
  if (auto* file = std::getenv("SSL_CERT_FILE"); file && *file) curl_easy_setopt(to, CURLOPT_CAINFO, file);
  if (auto* folder = std::getenv("SSL_CERT_DIR"); folder && *folder) curl_easy_setopt(to, CURLOPT_CAPATH, folder);
}

std::string setting_or_environment(const std::string& set, std::initializer_list<const char*> variables) {
  if (!set.empty()) return set;
  for (auto* name : variables)
    if (auto* value = std::getenv(name); value && *value) return value;
  return {};
}

// As libcurl reads it when it connects; empty: the URL is malformed.
std::string host_of(const std::string& url) {
  std::unique_ptr<CURLU, decltype(&curl_url_cleanup)> parsed{curl_url(), curl_url_cleanup};
  char* host = nullptr;
  if (curl_url_set(parsed.get(), CURLUPART_URL, url.c_str(), 0) != CURLUE_OK ||
      curl_url_get(parsed.get(), CURLUPART_HOST, &host, 0) != CURLUE_OK)
    return {};
  std::unique_ptr<char, decltype(&curl_free)> held{host, curl_free};
  return host;
}

// Empty: the connection is direct.
std::string proxy_for(const web_route& by, const std::string& url) {
  if (by.direct) return {};
  auto proxy = url.starts_with("http:")
                   ? setting_or_environment(by.http_proxy, {"http_proxy", "all_proxy", "ALL_PROXY"})
                   : setting_or_environment(by.https_proxy, {"https_proxy", "HTTPS_PROXY", "all_proxy", "ALL_PROXY"});
  bool exempt = is_exempt_from_proxy(host_of(url), setting_or_environment(by.ignore_hosts, {"no_proxy", "NO_PROXY"}));
  return exempt ? "" : proxy;
}

void set_route(CURL* to, const web_route& by, const std::string& url) {
  set_trust(to, by);
  curl_easy_setopt(to, CURLOPT_PROXY, proxy_for(by, url).c_str());
  curl_easy_setopt(to, CURLOPT_NOPROXY, ""); // proxy_for has decided; libcurl would read the environment again
}

void set_request(CURL* to, exchange& of) {
  auto& what = of.what;
  if (what.method == "HEAD") curl_easy_setopt(to, CURLOPT_NOBODY, 1L);
  if (what.method == "POST" || what.method == "PUT") {
    curl_easy_setopt(to, CURLOPT_CUSTOMREQUEST, what.method.c_str());
    curl_easy_setopt(to, CURLOPT_POST, 1L);
    curl_easy_setopt(to, CURLOPT_POSTFIELDSIZE_LARGE, static_cast<curl_off_t>(size_of(what.body)));
    curl_easy_setopt(to, CURLOPT_READFUNCTION, on_wanted);
    curl_easy_setopt(to, CURLOPT_READDATA, &of);
    curl_easy_setopt(to, CURLOPT_SEEKFUNCTION, on_seek);
    curl_easy_setopt(to, CURLOPT_SEEKDATA, &of);
  }
  if (what.compressed) curl_easy_setopt(to, CURLOPT_ACCEPT_ENCODING, "");
  if (what.from > 0) curl_easy_setopt(to, CURLOPT_RANGE, (std::to_string(what.from) + "-").c_str());
  if (!what.user.empty()) {
    curl_easy_setopt(to, CURLOPT_HTTPAUTH, CURLAUTH_BASIC);
    curl_easy_setopt(to, CURLOPT_USERNAME, what.user.c_str());
    curl_easy_setopt(to, CURLOPT_PASSWORD, what.password.c_str());
  }
}

void prepare(exchange& of, curl_slist* headers, char* problem) {
  auto* to = of.curl;
  auto& what = of.what;
  curl_easy_setopt(to, CURLOPT_URL, of.reply.url.c_str());
  allow_web_protocols(to, what.plain_http);
  curl_easy_setopt(to, CURLOPT_FOLLOWLOCATION, 0L); // each step is judged
  curl_easy_setopt(to, CURLOPT_NOSIGNAL, 1L);
  curl_easy_setopt(to, CURLOPT_CONNECTTIMEOUT_MS, connect_ms_max);
  curl_easy_setopt(to, CURLOPT_TIMEOUT, static_cast<long>(what.whole_max.count()));
  curl_easy_setopt(to, CURLOPT_LOW_SPEED_LIMIT, 1L);
  curl_easy_setopt(to, CURLOPT_LOW_SPEED_TIME, static_cast<long>(what.silence_max.count()));
  curl_easy_setopt(to, CURLOPT_USERAGENT, ("troupe/" + release_version()).c_str());
  curl_easy_setopt(to, CURLOPT_ERRORBUFFER, problem);
  curl_easy_setopt(to, CURLOPT_HTTPHEADER, headers);
  curl_easy_setopt(to, CURLOPT_HEADERFUNCTION, on_header_line);
  curl_easy_setopt(to, CURLOPT_HEADERDATA, &of);
  curl_easy_setopt(to, CURLOPT_WRITEFUNCTION, on_bytes);
  curl_easy_setopt(to, CURLOPT_WRITEDATA, &of);
  curl_easy_setopt(to, CURLOPT_OPENSOCKETFUNCTION, on_socket);
  curl_easy_setopt(to, CURLOPT_OPENSOCKETDATA, &of);
  set_route(to, what.by, of.reply.url);
  set_request(to, of);
}

// Ends at once when it is cancelled: libcurl alone would look once a second.
std::optional<CURLcode> run(CURLM* all, CURL* one, const cancel_token& stop) {
  constexpr int wait_ms_max = 60'000; // libcurl itself comes back when something is due
  curl_multi_add_handle(all, one);
  std::optional<CURLcode> ended;
  int running = 1;
  while (!stop.cancelled() && curl_multi_perform(all, &running) == CURLM_OK && running > 0) {
    curl_waitfd told{stop.fd(), CURL_WAIT_POLLIN, 0};
    if (curl_multi_poll(all, &told, 1, wait_ms_max, nullptr) != CURLM_OK) break;
  }
  int left = 0;
  if (auto* last = curl_multi_info_read(all, &left); last && last->msg == CURLMSG_DONE) ended = last->data.result;
  curl_multi_remove_handle(all, one);
  return ended;
}

outcome<web_reply> exchange_with(const web_transfer& what, const std::string& url, const web_receiver& to,
                                 const cancel_token& stop) {
  handle curl{curl_easy_init(), curl_easy_cleanup};
  multi_handle all{curl_multi_init(), curl_multi_cleanup};
  if (!curl || !all) return fail(fault::backend_failed, "Cannot create the HTTP client");
  auto headers = headers_of(what);
  exchange of{what, to, curl.get()};
  of.reply.url = url;
  char problem[CURL_ERROR_SIZE] = {};
  prepare(of, headers.get(), problem);
  auto ended = run(all.get(), curl.get(), stop);
  if (stop.cancelled()) return fail(fault::cancelled, "The call was cancelled");
  if (of.refused) return tl::unexpected{*of.refused};
  if (!ended || *ended != CURLE_OK)
    return fail(ended == CURLE_OPERATION_TIMEDOUT ? fault::timed_out : fault::backend_failed,
                "Request to " + place(of) + " failed: " +
                    (problem[0] ? problem
                     : ended    ? curl_easy_strerror(*ended)
                                : "the HTTP client failed"));
  if (auto good = begin(of); !good) return tl::unexpected{good.error()};
  return std::move(of.reply);
}

outcome<void> judge(const web_transfer& what, const std::string& url) {
  auto place = (url == what.url ? "" : shown_web_url(what.url) + " redirects: ") + shown_web_url(url);
  if (!url.starts_with("https://") && !(what.plain_http && url.starts_with("http://")))
    return fail(fault::forbidden, place + " is not an HTTPS address");
  if (is_bound(what.by, url) && !proxy_for(what.by, url).empty())
    return fail(fault::forbidden, place + " is reached through a proxy" + std::string{way_out});
  return {};
}

// What a server sends us on to is asked in the same way, by the same rules.
std::string next_of(const web_reply& reply) {
  bool elsewhere = reply.status >= 300 && reply.status < 400;
  auto at = elsewhere ? std::string{get(reply.headers, "location")} : std::string{};
  if (at.empty()) return {};
  std::unique_ptr<CURLU, decltype(&curl_url_cleanup)> url{curl_url(), curl_url_cleanup};
  char* whole = nullptr;
  if (curl_url_set(url.get(), CURLUPART_URL, reply.url.c_str(), 0) != CURLUE_OK ||
      curl_url_set(url.get(), CURLUPART_URL, at.c_str(), 0) != CURLUE_OK ||
      curl_url_get(url.get(), CURLUPART_URL, &whole, 0) != CURLUE_OK)
    return at;
  std::unique_ptr<char, decltype(&curl_free)> held{whole, curl_free};
  return whole;
}

outcome<web_reply> follow(const web_transfer& what, const web_receiver& to, const cancel_token& stop) {
  static const CURLcode once = curl_global_init(CURL_GLOBAL_DEFAULT);
  if (once != CURLE_OK) return fail(fault::backend_failed, "Cannot create the HTTP client");
  auto url = what.url;
  for (unsigned left = what.redirects_max;; --left) {
    if (auto good = judge(what, url); !good) return tl::unexpected{good.error()};
    auto reply = exchange_with(what, url, to, stop);
    if (!reply || what.redirects_max == 0) return reply;
    auto next = next_of(*reply);
    if (next.empty()) return reply;
    if (left == 0) return fail(fault::backend_failed, shown_web_url(what.url) + " redirects too many times");
    url = std::move(next);
  }
}

} // namespace
} // namespace troupe

extern "C" void troupe_transfer_web(const troupe::web_transfer& what, const troupe::web_receiver& to,
                                    const troupe::cancel_token& stop, troupe::outcome<troupe::web_reply>& out) {
  out = troupe::follow(what, to, stop);
}
