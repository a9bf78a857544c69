#include "cli/web/web_certificate.hpp"

#include "cli/base/self_signed.hpp"
#include "cli/web/address.hpp"
#include "messages/try.hpp"

#include <filesystem>

namespace troupe {
namespace {

/// LXD's clients ask for the first DNS name, whatever the address is that they connect to.
std::string alternative_names() {
  auto out = "DNS:" + host_name() + ",DNS:localhost,IP:127.0.0.1,IP:::1";
  for (auto& address : host_addresses()) out += ",IP:" + address.ip;
  return out;
}

} // namespace

outcome<web_certificate> own_certificate(const std::string& path) {
  namespace fs = std::filesystem;
  web_certificate out{path + ".crt", path + ".key"};
  std::error_code ignored;
  if (fs::exists(out.certificate, ignored)) return out;
  fs::path at{path};
  certificate_options options{"Troupe image server", "", "serverAuth", alternative_names()};
  TRY(write_self_signed(at.parent_path(), at.filename(), options));
  return out;
}

} // namespace troupe
