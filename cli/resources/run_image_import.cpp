#include "cli/base/interrupt.hpp"
#include "cli/base/progress.hpp"
#include "cli/base/scratch_dir.hpp"
#include "cli/base/tar_file.hpp"
#include "cli/image/oci_import.hpp"
#include "cli/image/send.hpp"
#include "cli/resources/resource.hpp"
#include "cli/resources/runs.hpp"
#include "messages/architecture_table.hpp"
#include "messages/json_text.hpp"
#include "messages/try.hpp"

#include <cerrno>
#include <filesystem>
#include <iostream>
#include <nlohmann/json.hpp>
#include <sys/stat.h>

namespace troupe {
namespace {

struct ending {
  const char *of_name, *format;
};
constexpr ending endings[] = {{".raw", "raw"}, {".img", "raw"},   {".qcow2", "qcow2"}, {".vmdk", "vmdk"},
                              {".vdi", "vdi"}, {".vhdx", "vhdx"}, {".vhd", "vpc"}};

/// Nobody looks into the file to find out: anything can begin like anything.
outcome<std::string> format_of(const invocation& call, const std::string& extension) {
  if (auto said = call.text("--format"); !said.empty()) return said;
  for (auto& row : endings)
    if (extension == row.of_name) return std::string{row.format};
  return fail(fault::invalid, "Cannot detect the disk format from the file name: use --format");
}

/// JSON is YAML, too.
outcome<void> write_metadata(const std::string& path, const std::string& architecture, const std::string& name,
                             int64_t made) {
  nlohmann::json text{{"architecture", kernel_architecture(architecture)},
                      {"creation_date", made},
                      {"properties", {{"architecture", architecture}, {"description", name}, {"name", name}}}};
  auto tar = TRY(tar_file::create(path, tar_file::compression::gzip, made));
  return tar.file("metadata.yaml", dump_json(text, {.ascii_only = true, .on_bad_utf8 = bad_utf8::replace}) + "\n")
      .and_then([&] { return tar.finish(); });
}

/// What is typed after the first file: the root file system, if it is apart, a remote and properties.
struct wishes {
  std::string rootfs, remote;
  std::vector<std::string> properties;
};

outcome<wishes> read_wishes(const invocation& call) {
  wishes out;
  for (auto& word : call.words) {
    if (word.find('=') != word.npos)
      out.properties.push_back(word);
    else if (word.ends_with(':'))
      out.remote = word;
    else if (out.rootfs.empty())
      out.rootfs = word;
    else
      return fail(fault::invalid, "An image has at most two files; unexpected: " + word);
  }
  return out;
}

/// The image's own file, alone or with its root file system, as `image export` and other servers write them.
bool is_image_file(const std::filesystem::path& path) {
  auto name = path.filename().string();
  return name.find(".tar") != name.npos || name.ends_with(".tgz") || name.ends_with(".txz");
}

/// Metadata for a disk that has none.
outcome<image_files> files_of_disk(const invocation& call, const std::filesystem::path& disk,
                                   const std::string& folder) {
  struct stat facts {};
  if (::stat(disk.c_str(), &facts) != 0) return fail_errno(errno, "Cannot open " + disk.string());
  auto architecture = call.text("--architecture").empty() ? machine_architecture() : call.text("--architecture");
  image_files files{.metadata = folder + "/metadata.tar.gz", .rootfs = disk};
  TRY(write_metadata(files.metadata, architecture, disk.stem(), facts.st_mtime));
  return files;
}

outcome<void> set_wishes(const invocation& call, const remote& to, const std::string& fingerprint,
                         const wishes& wanted) {
  auto properties = TRY(read_pairs(wanted.properties));
  if (properties.empty() && !call.flag("--public")) return {};
  nlohmann::json patch = nlohmann::json::object();
  if (call.flag("--public")) patch["public"] = true;
  if (!properties.empty()) patch["properties"] = properties;
  auto done = to.at.change("PATCH", to.url("/1.0/images/" + fingerprint), patch);
  return done ? outcome<void>{} : tl::unexpected{done.error()};
}

} // namespace

outcome<void> run_image_import(const invocation& call) {
  const std::filesystem::path first{call.text("DISK")};
  auto wanted = TRY(read_wishes(call));
  auto oci_source = call.text("--format").empty() && wanted.rootfs.empty() ? skopeo_source_of(first) : "";
  bool ready = call.text("--format").empty() && (is_image_file(first) || !oci_source.empty());
  if (!ready && !wanted.rootfs.empty())
    return fail(fault::invalid, "A disk is a single file, and the metadata of a split image must be a tarball: " +
                                    first.string() + " is not one");
  auto format = ready ? outcome<std::string>{""} : format_of(call, first.extension());
  if (!format) return tl::unexpected{format.error()};
  auto to = TRY(find_remote(call, wanted.remote));
  interrupt stop;
  auto there = to.on.until(stop);
  auto folder = TRY(scratch_dir::make("import"));
  auto files =
      ready ? outcome<image_files>{image_files{first, wanted.rootfs}} : files_of_disk(call, first, folder.path());
  if (!files) return tl::unexpected{files.error()};
  if (!oci_source.empty()) files->metadata = TRY(convert_oci_image(oci_source, folder.path(), stop));
  auto alias = call.text("--alias").empty() && !ready ? first.stem().string() : call.text("--alias");
  auto title = alias.empty() ? first.filename().string() : alias;
  outcome<std::string> fingerprint;
  {
    progress shown{title};
    fingerprint = send_image(there, *files, *format, alias, shown);
  }
  if (!fingerprint) return tl::unexpected{fingerprint.error()};
  TRY(set_wishes(call, there, *fingerprint, wanted));
  if (!call.flag("--quiet")) std::cout << "Image " << title << " is ready, fingerprint " << *fingerprint << '\n';
  return {};
}

} // namespace troupe
