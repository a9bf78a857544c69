#include "cli/base/interrupt.hpp"
#include "cli/base/progress.hpp"
#include "cli/base/scratch_dir.hpp"
#include "cli/image/arriving_image.hpp"
#include "cli/image/recipe.hpp"
#include "cli/image/send.hpp"
#include "cli/list/text.hpp"
#include "cli/remote/configuration.hpp"
#include "cli/remote/image_source.hpp"
#include "cli/resources/image.hpp"
#include "cli/resources/runs.hpp"
#include "cli/resources/stream_images.hpp"
#include "cli/tasks/task.hpp"
#include "messages/try.hpp"

#include <filesystem>
#include <iostream>
#include <nlohmann/json.hpp>

namespace troupe {

using nlohmann::json;

namespace {

struct file_ending {
  std::string_view start, name; // how such a file begins, and how its name ends
};
constexpr file_ending file_endings[] = {
    {"\x1f\x8b", ".tar.gz"}, {"\xfd\x37zX", ".tar.xz"}, {"\x28\xb5\x2f\xfd", ".tar.zst"},
    {"BZh", ".tar.bz2"},     {"hsqs", ".squashfs"},     {"QFI\xfb", ".qcow2"},
};

std::string ending_of(const std::string& start) {
  for (auto& row : file_endings)
    if (start.starts_with(row.start)) return std::string{row.name};
  return ".tar";
}

/// An image's files in a folder, under the names that they got there. The root file system is first, or the only one.
outcome<std::vector<std::string>> fetch_files(const resource& image, const std::string& folder, const std::string& name,
                                              progress& shown) {
  auto facts = TRY(read_resource(image));
  auto parts = TRY(receive_image(image.on.at, image.on.url(image.path + "/export"), facts, folder, shown));
  std::vector<std::string> out;
  for (size_t i = parts.size(); i-- > 0;) {
    auto& part = parts[i];
    auto file = (i == 0 && parts.size() > 1 ? "meta-" : "") + name + ending_of(part.start);
    TRY(part.file.keep(file));
    out.push_back(folder + "/" + file);
  }
  return out;
}

/// The aliases that the image of a simplestreams server has for the architecture of `to`.
outcome<std::vector<std::string>> source_aliases(const invocation& call, const remote& to, const interrupt& stop) {
  auto about = TRY(to.at.get("/1.0"));
  auto& typed = call.text("IMAGE");
  auto image = read_stream_images(typed, &stop).and_then([&](const json& images) {
    auto architecture = about.value("/environment/kernel_architecture"_json_pointer, machine_architecture());
    return find_stream_image(images, split_name(typed).name, architecture, call.flag("--vm"));
  });
  if (!image) return tl::unexpected{image.error()};
  std::vector<std::string> out;
  for (auto& alias : (*image)["aliases"]) out.push_back(alias.value("name", ""));
  return out;
}

/// The target may reach an image server that this client cannot. The image then gets the alias that was typed.
outcome<void> copy_aliases(const invocation& call, const remote& to, const interrupt& stop, const std::string& typed,
                           const std::string& fingerprint) {
  auto names = source_aliases(call, to, stop);
  if (!names && names.error().code == fault::cancelled) return tl::unexpected{names.error()};
  if (!names) {
    std::cerr << "Warning: Only the alias \"" << typed << "\" is copied. " << printable(names.error().message) << '\n';
    names = std::vector{typed};
  }
  for (auto& name : *names) TRY(point_alias(to, name, fingerprint));
  return {};
}

/// From a simplestreams server: the target fetches the image itself.
outcome<void> copy_from_streams(const invocation& call, const remote& to, const interrupt& stop) {
  auto& typed = call.text("IMAGE");
  auto source = TRY(find_image_source(call, typed, to)).source;
  if (call.flag("--vm")) source["image_type"] = "virtual-machine";
  auto aliases = json::array();
  if (auto& alias = call.text("--alias"); !alias.empty()) aliases.push_back({{"name", alias}, {"description", ""}});
  json body{{"source", source},
            {"aliases", aliases},
            {"public", call.flag("--public")},
            {"auto_update", call.flag("--auto-update")}};
  auto done = TRY(do_task(to, stop, "Copying " + typed, "POST", to.url("/1.0/images"), body));
  if (!call.flag("--copy-aliases")) return {};
  auto name = source.value("alias", ""), fingerprint = done.value("/metadata/fingerprint"_json_pointer, "");
  return is_registry_image(typed) ? point_alias(to, name, fingerprint)
                                  : copy_aliases(call, to, stop, name, fingerprint);
}

/// Neither server has to reach the other.
outcome<void> copy_by_way_of_here(const resource& from, const remote& to, const invocation& call) {
  auto facts = TRY(read_resource(from));
  auto folder = TRY(scratch_dir::make("copy"));
  progress shown{from.name.substr(0, 12)};
  shown.step("fetching");
  auto files = TRY(fetch_files(from, folder.path(), "image", shown));
  bool split = files.size() > 1;
  auto sent = send_image(to, {.metadata = split ? files.at(1) : files.at(0), .rootfs = split ? files.at(0) : ""}, "",
                         call.text("--alias"), shown);
  if (!sent) return tl::unexpected{sent.error()};
  if (call.flag("--copy-aliases"))
    for (auto& alias : facts["aliases"]) TRY(point_alias(to, alias.value("name", ""), *sent));
  auto there = from;
  there.on = to;
  return change_resource(there, [&](json& writable) -> outcome<void> {
    writable["properties"] = facts["properties"];
    if (call.flag("--public")) writable["public"] = true;
    return {};
  });
}

} // namespace

outcome<void> run_image_export(const invocation& call) {
  auto image = TRY(find_named_image(call));
  interrupt stop;
  image.on = image.on.until(stop);
  std::filesystem::path target{call.text("TARGET").empty() ? "." : call.text("TARGET")};
  std::error_code unseen;
  bool into = std::filesystem::is_directory(target, unseen);
  auto folder = into ? target : target.has_parent_path() ? target.parent_path() : std::filesystem::path{"."};
  outcome<std::vector<std::string>> files;
  {
    progress shown{image.name.substr(0, 12)};
    shown.step("fetching");
    files = fetch_files(image, folder.string(), into ? image.name : target.filename().string(), shown);
  }
  if (!files) return tl::unexpected{files.error()};
  for (auto& file : *files) std::cout << std::filesystem::path{file}.lexically_normal().string() << '\n';
  return {};
}

outcome<void> run_image_copy(const invocation& call) {
  auto to = TRY(find_remote(call, call.text("TARGET")));
  if (!to.name.empty())
    return call.misuse("Specify the destination server with a colon, like office: (and --alias for a name there)");
  if (auto& project = call.text("--target-project"); !project.empty()) to.on.project = project;
  interrupt stop;
  auto there = to.on.until(stop);
  if (is_stream_remote(call.text("IMAGE")) || is_registry_image(call.text("IMAGE")))
    return copy_from_streams(call, there, stop);
  auto image = TRY(find_named_image(call));
  image.on = image.on.until(stop);
  return copy_by_way_of_here(image, there, call);
}

} // namespace troupe
