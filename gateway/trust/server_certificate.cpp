#include "gateway/trust/server_certificate.hpp"

#include "backends/host/replace_file.hpp"
#include "messages/try.hpp"
#include "messages/unique_fd.hpp"
#include "runtime/base/io.hpp"
#include "runtime/listen_address.hpp"

#include <cerrno>
#include <cstdio>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

namespace troupe {
namespace {

// A DNS name comes first: LXD's clients take the first one as the server's name and refuse a certificate without.
std::string names_of(const std::string& host_name) {
  auto out = "DNS:" + (host_name.empty() ? "localhost" : host_name) + ",IP:127.0.0.1,IP:::1";
  for (auto& address : host_addresses()) out += ",IP:" + address;
  return out;
}

certificate_options options_for(std::string common_name, std::string usage, std::string names) {
  return {std::move(common_name),
          "Troupe",
          std::move(usage),
          std::move(names),
          "digitalSignature,keyEncipherment",
          "P-256",
          "SHA384"};
}

outcome<key_pair> make_server_keys(const std::string& host_name, const char* curve) {
  auto options = options_for("root@" + host_name, "serverAuth", names_of(host_name));
  options.curve = curve;
  return make_self_signed(options);
}

/// Whole or not at all, and never readable for others in between.
outcome<void> write_file(const std::string& path, const std::string& text, mode_t mode) {
  auto fresh = path + ".new";
  unlink(fresh.c_str());
  unique_fd file{open(fresh.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode)};
  if (!file) return fail_errno(errno, "Cannot create " + fresh);
  fchmod(file.get(), mode); // whatever the umask is
  bool written = ::write(file.get(), text.data(), text.size()) == static_cast<ssize_t>(text.size()) &&
                 fsync(file.get()) == 0 && rename(fresh.c_str(), path.c_str()) == 0;
  return written ? sync_folder_of(path) : fail_errno(errno, "Cannot write " + path);
}

bool is_there(const std::string& path) { return access(path.c_str(), F_OK) == 0; }

template <class Make>
outcome<key_pair> load_or_make_pair(const std::string& stem, Make make) {
  auto certificate = stem + ".crt", key = stem + ".key";
  bool have_certificate = is_there(certificate), have_key = is_there(key);
  if (have_certificate && have_key) {
    auto certificate_text = TRY(read_whole_file(certificate));
    auto key_text = TRY(read_whole_file(key));
    return key_pair{certificate_text, key_text};
  }
  if (have_certificate)
    return fail(fault::wrong_state, certificate + " exists without its key: restore the key, or remove both");
  auto made = TRY(make()); // a key alone is what a crash of the lines below leaves
  TRY(write_file(key, made.key, 0600));
  TRY(write_file(certificate, made.certificate, 0644));
  return made;
}

} // namespace

outcome<key_pair> load_or_make_server_certificate(const std::string& directory, const std::string& host_name) {
  return load_or_make_pair(directory + "/server", [&] { return make_server_keys(host_name, "P-384"); });
}

outcome<void> store_acme_certificate(const std::string& directory, const key_pair& pair) {
  return write_file(directory + "/acme/server.pem", pair.key + pair.certificate, 0600);
}

std::optional<key_pair> load_acme_certificate(const std::string& directory) {
  auto both = read_whole_file(directory + "/acme/server.pem").value_or("");
  auto chain = both.find("-----BEGIN CERTIFICATE");
  if (chain == std::string::npos) return std::nullopt;
  return key_pair{both.substr(chain), both.substr(0, chain)};
}

outcome<key_pair> load_or_make_replication_certificate(const std::string& directory, const std::string& host_name) {
  return load_or_make_pair(directory + "/replication",
                           [&] { return make_self_signed(options_for("replication@" + host_name, "clientAuth", "")); });
}

outcome<key_pair> make_member_certificate() { return make_server_keys("member", "P-256"); }

outcome<std::string> make_browser_certificate(const std::string& dns_name, long seconds) {
  auto options = options_for("browser", "clientAuth", "DNS:" + dns_name);
  options.valid_from = -300; // the clocks of a cluster's members differ
  options.valid_until = seconds;
  return TRY(make_self_signed(options)).certificate;
}

} // namespace troupe
