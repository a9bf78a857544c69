#include "cli/base/interrupt.hpp"
#include "cli/tree/runs.hpp"
#include "cli/web/file_server.hpp"
#include "cli/web/listener.hpp"
#include "cli/web/web_certificate.hpp"

#include <cerrno>
#include <fcntl.h>
#include <filesystem>
#include <iostream>
#include <memory>
#include <openssl/err.h>
#include <openssl/ssl.h>

namespace troupe {
namespace {

constexpr const char* default_port = "8444";

using tls_ptr = std::unique_ptr<SSL_CTX, decltype(&SSL_CTX_free)>;

outcome<tls_ptr> load_tls(const web_certificate& files) {
  tls_ptr out{SSL_CTX_new(TLS_server_method()), SSL_CTX_free};
  if (!out) return fail(fault::internal, "TLS is not available");
  SSL_CTX_set_min_proto_version(out.get(), TLS1_2_VERSION);
  SSL_CTX_set_options(out.get(), SSL_OP_NO_RENEGOTIATION);
  bool good = SSL_CTX_use_certificate_chain_file(out.get(), files.certificate.c_str()) == 1 &&
              SSL_CTX_use_PrivateKey_file(out.get(), files.key.c_str(), SSL_FILETYPE_PEM) == 1;
  ERR_clear_error();
  if (!good)
    return fail(fault::invalid, files.certificate + " and " + files.key + " are not a PEM certificate and its key");
  return out;
}

outcome<unique_fd> open_tree(const std::string& path) {
  if (::access((path + "/streams/v1/index.json").c_str(), R_OK) != 0)
    return fail_errno(errno, path + " was not created by `troupe image tree`");
  unique_fd out{::open(path.c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC)};
  if (!out) return fail_errno(errno, "Cannot open " + path);
  return out;
}

outcome<void> check_options(const invocation& call) {
  bool certificate = !call.text("--certificate").empty(), key = !call.text("--key").empty();
  if (certificate != key) return fail(fault::invalid, "--certificate and --key must be used together");
  if (certificate && call.flag("--http")) return fail(fault::invalid, "Cannot combine --http with a certificate");
  return {};
}

/// What makes stock clients know the server. `own_certificate`: of our own making, so that nobody vouches for it; or
/// empty.
void explain(const std::string& url, const std::string& own_certificate) {
  std::cout << "On a client, to use the images as mirror:ALIAS:\n";
  if (!own_certificate.empty())
    std::cout << "  install -D " << own_certificate
              << " ~/.config/lxc/servercerts/mirror.crt  # copy the file to the client first; Incus: ~/.config/incus\n";
  std::cout << "  lxc remote add mirror " << url << " --protocol=simplestreams\n";
}

} // namespace

outcome<void> run_image_serve(const invocation& call) {
  if (auto good = check_options(call); !good) return good;
  auto tree = open_tree(call.text("DIR"));
  if (!tree) return tl::unexpected{tree.error()};
  auto path = std::filesystem::canonical(call.text("DIR"));
  bool in_the_clear = call.flag("--http"), own = !in_the_clear && call.text("--key").empty();
  tls_ptr tls{nullptr, SSL_CTX_free};
  web_certificate files{call.text("--certificate"), call.text("--key")};
  if (own) {
    auto made = own_certificate(path);
    if (!made) return tl::unexpected{made.error()};
    files = *made;
  }
  if (!in_the_clear) {
    auto loaded = load_tls(files);
    if (!loaded) return tl::unexpected{loaded.error()};
    tls = std::move(*loaded);
  }
  auto at = listen_at(call.text("--listen"), default_port);
  if (!at) return tl::unexpected{at.error()};
  interrupt stop;
  auto url = (in_the_clear ? "http://" : "https://") + at->place;
  if (!in_the_clear) explain(url, own ? files.certificate : "");
  std::cout << "Serving at " << url << " until Ctrl-C" << std::endl;
  serve_files({std::move(at->socket), std::move(*tree), tls.get()}, stop);
  return {};
}

} // namespace troupe
