#pragma once

#include "backends/image/remote/image_server.hpp"

namespace troupe::oci {

/// Runs skopeo for one registry, as a user without permissions, in a new directory that ends with this object.
class skopeo {
public:
  struct limits {
    uint64_t file_bytes = 0;
    std::function<void(uint64_t bytes)> on_growth = nullptr; // of the directory
  };

  skopeo(const image_place& registry, const cancel_token& stop) : registry_{registry}, stop_{stop} {}
  skopeo(const skopeo&) = delete;
  ~skopeo();
  outcome<void> prepare(const std::string& spool);

  /// `verb`: inspect or copy. Returns the standard output. Fails after two minutes without progress.
  outcome<std::string> run(const std::string& verb, const std::vector<std::string>& arguments,
                           const limits& within) const;
  /// A file of the OCI layout "oci:image".
  outcome<unique_fd> open_blob(const std::string& digest, int flags) const;

private:
  std::vector<std::string> environment() const;
  outcome<unique_fd> credentials_file() const;
  outcome<void> await(pid_t child, const limits& within) const;
  error failure_of(std::string complaint) const;

  const image_place& registry_;
  const cancel_token& stop_;
  std::string directory_;
};

/// "docker.io" of "https://docker.io/library".
std::string registry_host(std::string_view server);

} // namespace troupe::oci
