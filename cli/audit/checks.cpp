#include "cli/audit/audit.hpp"

namespace troupe::audit {
namespace {

using enum severity;

// Section titles of the CIS benchmarks for Linux hosts and for container runtimes.
namespace topic {
constexpr std::string_view permissions = "File permissions", services = "Services",
                           access = "Access, authentication and authorization", logging = "Logging and auditing",
                           runtime = "Container runtime", hardening = "Process hardening",
                           confinement = "Mandatory access control", crypto = "Crypto policy";
}

constexpr check rows[] = {
    {"state-folder", topic::permissions, high,
     "Remove group and other read and write permissions from the state directory (chmod 0711)", open_state_folder},
    {"socket", topic::permissions, high, "Restore the socket's mode: anyone who can open it is an administrator",
     open_sockets},
    {"secret-file", topic::permissions, high, "Allow only root to read keys and state (chmod go=)", readable_secrets},
    {"state-file", topic::permissions, medium, "Remove the file's permissions for others", files_for_everybody},
    {"listener", topic::services, medium,
     "Listen only on the addresses that clients use, not on all addresses of the host", listeners_everywhere},
    {"trust-password", topic::access, medium, "Unset core.trust_password and issue single-use tokens", trust_password},
    {"token-expiry", topic::access, low, "Set core.remote_token_expiry, so that a lost token expires", tokens_for_ever},
    {"authority", topic::access, low, "Unset core.trust_ca_certificates and add each client as a restricted one",
     trusted_authority},
    {"authority-crl", topic::access, low, "Put the CA's revocation list in the same directory, as ca.crl",
     authority_without_revocations},
    {"cors", topic::services, medium, "Name a single origin, or unset core.https_allowed_origin", foreign_origins},
    {"open-metrics", topic::services, low,
     "Unset core.metrics_authentication and give scrapers certificates of type metrics", metrics_for_everybody},
    {"certificate", topic::access, medium, "Restrict the certificate to the projects that it needs",
     unrestricted_certificates},
    {"certificate-end", topic::access, low, "Remove or renew the certificate", ending_certificates},
    {"server-certificate-end", topic::access, medium, "Put a new server.crt and server.key in place, then kill -HUP",
     ending_server_certificate},
    {"public-image", topic::services, low, "Set public to false on the image, unless untrusted clients need it",
     public_images},
    {"sink-plain", topic::logging, medium, "Send events over HTTPS or TLS: they name users and instances", plain_sinks},
    {"privileged", topic::runtime, high, "Unset security.privileged: root in the container is root on the host",
     privileged_instances},
    {"raw", topic::runtime, high, "Unset the raw key: it bypasses all validation", raw_keys},
    {"nesting", topic::runtime, medium, "Unset security.nesting, or set security.idmap.isolated", nested_instances},
    {"shared-ids", topic::runtime, low,
     "Set security.idmap.isolated: instances that share IDs share limits and can reach each other's files", shared_ids},
    {"instance-limits", topic::runtime, low, "Set limits.memory and limits.processes", unlimited_instances},
    {"project", topic::access, medium,
     "Set restricted=true: otherwise users of the project can create privileged instances", unrestricted_projects},
    {"project-limits", topic::runtime, low, "Set limits.instances, limits.memory and limits.processes of the project",
     unlimited_projects},
    {"kernel", topic::hardening, medium, "Set it in /etc/sysctl.d", kernel_settings},
    {"processor", topic::hardening, medium, "Update the kernel and microcode, or add a waiver", vulnerable_processor},
    {"apparmor", topic::confinement, medium, "Boot with AppArmor enabled: it is a second layer of container isolation",
     no_apparmor},
    {"fips", topic::crypto, high, "Enable the FIPS provider in the daemon's openssl.cnf, then restart the daemon",
     partial_fips_mode},
    {"fips-algorithm", topic::crypto, medium, "Unset the key: its algorithm is not approved for FIPS 140",
     algorithms_outside_fips},
};

} // namespace

std::span<const check> checks() { return rows; }

std::string_view to_string(severity how) {
  constexpr std::string_view words[] = {"low", "medium", "high"};
  return words[static_cast<size_t>(how)];
}

std::string facts::config(std::string_view key) const {
  auto at = server.find("config");
  return at == server.end() || !at->is_object() ? "" : at->value(std::string{key}, "");
}

} // namespace troupe::audit
