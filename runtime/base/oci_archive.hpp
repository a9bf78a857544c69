#pragma once

#include "messages/error.hpp"
#include "messages/unique_fd.hpp"

#include <functional>
#include <optional>
#include <string>
#include <vector>

// The file of an OCI image is a plain tar of an OCI image layout, in which the manifest determines every byte. The
// manifest's digest therefore identifies the file, and is the image's fingerprint.
namespace troupe::oci {

inline constexpr size_t document_bytes_max = 4 << 20; // of an index, a manifest or a config

struct blob {
  std::string digest; // SHA-256, hexadecimal
  uint64_t size = 0;
  uint64_t offset = 0; // in the archive
};

/// The hexadecimal part of "sha256:...". Empty if the text is no such digest.
std::string hex_of_digest(std::string_view digest);

class image_archive {
public:
  /// Called between blocks with the position in the archive. Its error ends the work.
  using progress = std::function<outcome<void>(uint64_t done)>;

  /// Refuses a manifest that does not describe a container image.
  static outcome<image_archive> of_manifest(const std::string& manifest);
  /// Reads the manifest of a file. nullopt: the file has another form.
  static outcome<std::optional<image_archive>> of_file(int fd);

  /// Writes the archive to an empty file, without verifying the blobs.
  outcome<void> write(int fd, const std::function<outcome<unique_fd>(const blob&)>& open_blob) const;
  /// Compares every byte of the file with the manifest.
  outcome<void> verify(int fd, const progress& report = nullptr) const;
  outcome<std::string> read_config(int fd) const;

  std::string digest; // of the manifest
  blob config;
  std::vector<blob> layers; // the lowest first
  uint64_t size = 0;

private:
  /// Bytes of our own, and the blob that follows them, if any.
  struct piece {
    std::string text;
    blob content = {};
  };
  void add_text(const std::string& name, const std::string& content);
  void add_blob(blob& content);

  std::vector<piece> pieces_{1};
};

outcome<void> verify_blob(int archive, const blob& content, const image_archive::progress& report = nullptr);

} // namespace troupe::oci
