#include "cli/audit/audit.hpp"
#include "runtime/base/io.hpp"

namespace troupe::audit {
namespace {

bool daemon_uses_fips(const facts& of) { return of.server.value("/environment/fips_mode"_json_pointer, false); }

bool kernel_uses_fips(const facts& of) {
  return read_whole_file(of.host + "/proc/sys/crypto/fips_enabled").value_or("").starts_with('1');
}

} // namespace

std::string fips_summary(const facts& of) {
  return std::string{daemon_uses_fips(of) ? "on" : "off"} + " in the daemon's OpenSSL, " +
         (kernel_uses_fips(of) ? "on" : "off") + " in the kernel";
}

std::vector<finding> partial_fips_mode(const facts& of) {
  if (!kernel_uses_fips(of) || daemon_uses_fips(of)) return {};
  return {{"openssl", "The kernel is in FIPS mode, but the daemon's OpenSSL is not"}};
}

std::vector<finding> algorithms_outside_fips(const facts& of) {
  std::vector<finding> out;
  if (!daemon_uses_fips(of) && !kernel_uses_fips(of)) return out;
  if (!of.config("core.trust_password").empty())
    out.push_back({"core.trust_password", "The password is hashed with Argon2, outside OpenSSL"});
  for (auto& network : of.networks) {
    auto config = network.value("config", nlohmann::json::object());
    for (auto& [key, value] : config.items())
      if (key.starts_with("bgp.peers.") && key.ends_with(".password"))
        out.push_back({network.value("name", "") + ' ' + key, "The BGP session is signed with MD5"});
  }
  return out;
}

} // namespace troupe::audit
