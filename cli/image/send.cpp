#include "cli/image/send.hpp"

#include "cli/base/progress.hpp"
#include "cli/base/quiet.hpp"
#include "cli/image/oci_import.hpp"
#include "cli/remote/remote.hpp"
#include "messages/try.hpp"
#include "runtime/base/sha256.hpp"

#include <cerrno>
#include <fcntl.h>
#include <fstream>
#include <nlohmann/json.hpp>
#include <sys/stat.h>

namespace troupe {
namespace {

using nlohmann::json;

struct part {
  std::string name; // of the form's field
  std::string file_name;
  unique_fd fd;
  uint64_t size = 0;
};

outcome<part> open_part(std::string name, const std::string& path) {
  part out{std::move(name), path.substr(path.rfind('/') + 1), unique_fd{::open(path.c_str(), O_RDONLY | O_CLOEXEC)}};
  struct stat facts {};
  if (!out.fd || ::fstat(out.fd.get(), &facts) != 0) return fail_errno(errno, "Cannot open " + path);
  out.size = static_cast<uint64_t>(facts.st_size);
  return out;
}

/// Machines' images have a disk where containers' have a tree of files.
bool is_disk(const std::string& path) {
  char start[4] = {};
  std::ifstream{path, std::ios::binary}.read(start, sizeof start);
  return std::string_view{start, sizeof start} == "QFI\xfb"; // of qcow2
}

outcome<std::vector<part>> open_parts(const image_files& files, bool machine) {
  std::vector<part> out;
  auto metadata = TRY(open_part("metadata", files.metadata));
  out.push_back(std::move(metadata));
  if (files.rootfs.empty()) return out;
  auto rootfs = open_part(machine ? "rootfs.img" : "rootfs", files.rootfs);
  if (!rootfs) return tl::unexpected{rootfs.error()};
  out.push_back(std::move(*rootfs));
  return out;
}

outcome<std::string> fingerprint_of(const std::vector<part>& parts) {
  if (auto digest = TRY(oci_fingerprint(parts.front().fd.get()))) return *digest;
  sha256_sum sum;
  for (auto& each : parts) TRY(sum.add_file(each.fd.get(), "the image"));
  return sum.hex();
}

/// One part is sent as it is, two as a form: metadata first.
http_call upload_call(const remote& to, const std::vector<part>& parts, const std::string& fingerprint,
                      const std::string& disk_format) {
  http_call call{.method = "POST", .target = to.url("/1.0/images")};
  if (disk_format.empty())
    call.headers = {{"X-LXD-fingerprint", fingerprint}};
  else
    call.headers = {{"X-Troupe-disk-format", disk_format}};
  if (parts.size() == 1) {
    call.headers.emplace_back("Content-Type", "application/octet-stream");
    call.headers.emplace_back("X-LXD-filename", parts[0].file_name);
    call.body.emplace_back(body_file{parts[0].fd.get(), parts[0].size});
    return call;
  }
  const std::string boundary = "troupe-" + fingerprint.substr(0, 40); // a file cannot contain its own hash
  call.headers.emplace_back("Content-Type", "multipart/form-data; boundary=" + boundary);
  call.headers.emplace_back("X-LXD-filename", parts[1].file_name);
  for (auto& each : parts) {
    call.body.emplace_back("--" + boundary + "\r\nContent-Disposition: form-data; name=\"" + each.name +
                           "\"; filename=\"" + each.file_name + "\"\r\nContent-Type: application/octet-stream\r\n\r\n");
    call.body.emplace_back(body_file{each.fd.get(), each.size});
    call.body.emplace_back("\r\n");
  }
  call.body.emplace_back("--" + boundary + "--\r\n");
  return call;
}

/// The fingerprint of what the server then has.
outcome<std::string> upload(const remote& to, const std::vector<part>& parts, const std::string& fingerprint,
                            const std::string& disk_format, progress& shown) {
  if (to.at.get(to.url("/1.0/images/" + fingerprint))) {
    if (!quiet_mode) shown.say("the server already has this image");
    return fingerprint;
  }
  shown.step("sending");
  auto call = upload_call(to, parts, fingerprint, disk_format);
  call.progress = [&shown](uint64_t sent, uint64_t total) {
    if (sent < total)
      shown.amount(sent, total);
    else
      shown.step("waiting for the server to import it");
  };
  auto envelope = to.at.request(call);
  auto done = envelope ? to.at.finish(*envelope) : envelope;
  if (done) return (*done)["metadata"].value("fingerprint", fingerprint);
  // Somebody may have sent the same image meanwhile: then there is nothing left to do.
  if (to.at.get(to.url("/1.0/images/" + fingerprint))) return fingerprint;
  return tl::unexpected{done.error()};
}

} // namespace

outcome<void> point_alias(const remote& to, const std::string& alias, const std::string& fingerprint) {
  auto path = to.url("/1.0/images/aliases/" + percent_encoded(alias));
  auto present = to.at.get(path);
  if (!present && present.error().code != fault::not_found) return tl::unexpected{present.error()};
  if (present && present->value("target", "") == fingerprint) return {};
  auto done =
      present ? to.at.change("PUT", path, {{"target", fingerprint}, {"description", present->value("description", "")}})
              : to.at.change("POST", to.url("/1.0/images/aliases"),
                             {{"name", alias}, {"target", fingerprint}, {"description", ""}});
  if (!done) return tl::unexpected{done.error()};
  return {};
}

outcome<std::string> send_image(const remote& to, const image_files& files, const std::string& disk_format,
                                const std::string& alias, progress& shown) {
  auto parts = TRY(open_parts(files, !disk_format.empty() || is_disk(files.rootfs)));
  auto hash = TRY(fingerprint_of(parts));
  auto sent = upload(to, parts, hash, disk_format, shown);
  if (!sent || alias.empty()) return sent;
  auto pointed = point_alias(to, alias, *sent);
  return pointed ? sent : tl::unexpected{pointed.error()};
}

} // namespace troupe
