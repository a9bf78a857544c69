#include "backends/backup/partitions.hpp"
#include "backends/image/bounded_yaml.hpp"
#include "backends/image/helper/deflate_blocks.hpp"
#include "backends/image/multipart.hpp"
#include "backends/image/qcow2_header.hpp"
#include "backends/image/remote/image_catalog.hpp"
#include "backends/image/remote/simplestreams.hpp"
#include "backends/image/template_engine.hpp"
#include "runtime/base/truncation.hpp"
#include "tests/fuzz/target.hpp"

#include <nlohmann/json.hpp>

namespace troupe::fuzz {
namespace {

bool simplestreams(std::string_view input) {
  auto lists = product_lists(input);
  bool found = lists && !lists->empty();
  for (const wanted_image& wanted : {wanted_image{"debian/12", "", "x86_64"}, wanted_image{"aa", "", "x86_64"},
                                     wanted_image{"12/amd64", "virtual-machine", "aarch64", "debian/"}}) {
    auto image = find_product(input, wanted);
    found = found || (image && *image);
  }
  auto listed = list_products(input, {"", "", "x86_64"});
  return found || (listed && !listed->empty());
}

bool image_template(std::string_view input) {
  static const template_context context{.trigger = "create",
                                        .path = "/etc/hostname",
                                        .instance = {{"name", "c1"}, {"type", "container"}},
                                        .config = {{"user.a", "one\n"}, {"user.b", ""}},
                                        .devices = {{"eth0", {{"type", "nic"}, {"name", "eth0"}}}},
                                        .properties = {{"default", "x"}}};
  auto rendered = render_template(input, context);
  require(!rendered || rendered->size() <= 1 << 20, "the output stays within the limit");
  return rendered.has_value();
}

std::optional<std::array<std::string, 2>> parts_of_form(std::string_view body, size_t piece) {
  auto form = image_form_parser::open("multipart/form-data; boundary=b").value();
  std::array<std::string, 2> parts;
  auto keep = [&](bool is_rootfs, std::string_view bytes) { return parts[is_rootfs] += bytes, outcome<void>{}; };
  for (size_t at = 0; at < body.size(); at += piece)
    if (!form.take(body.substr(at, piece), keep)) return std::nullopt;
  return form.finish() ? std::optional{parts} : std::nullopt;
}

bool image_form(std::string_view input) {
  auto whole = parts_of_form(input, input.size());
  require(whole == parts_of_form(input, 3), "the parts do not depend on how the body arrives");
  return whole.has_value();
}

bool qcow2(std::string_view input) {
  constexpr uint64_t file_size = 1 << 20, size_max = uint64_t{128} << 30;
  auto disk = judge_disk(input.substr(0, qcow2_head_size), file_size, size_max);
  require(!disk || (disk->size > 0 && disk->size <= size_max), "the disk's size stays within the limit");
  if (!disk || !disk->qcow2) return false;
  require(input.substr(8, 8) == std::string(8, '\0'), "an accepted disk has no backing file");
  return true;
}

bool disk_tables(std::string_view input) {
  struct in_memory : byte_source {
    std::string_view content;
    uint64_t size() const override { return content.size(); }
    outcome<std::string_view> read(uint64_t offset, size_t bytes) override {
      require(offset <= size() && bytes <= size() - offset, "nothing is read beyond the file");
      return content.substr(offset, bytes);
    }
  } file;
  file.content = input;
  auto partitions = partition_offsets([&](uint64_t offset, std::span<char> into) {
    return offset < input.size() && input.copy(into.data(), into.size(), offset) == into.size();
  });
  require(!partitions.empty() && partitions.size() <= 256, "the number of partitions is bounded");
  return check_image_is_whole(file, "It") && check_image_tables(file, "It") && check_disk_layout(file, "It");
}

bool deflate_blocks(std::string_view input) {
  auto last = unpack::find_final_block(input);
  require(!last || (last->begin < last->end && last->end <= input.size() * 8), "the block lies within the stream");
  return last.has_value();
}

bool yaml(std::string_view input) {
  auto document = json_of_yaml(input, "The input");
  if (document) yaml_of_json(*document);
  return document.has_value();
}

const registration image_targets[] = {{"simplestreams", simplestreams},  {"template", image_template},
                                      {"image_form", image_form},        {"qcow2", qcow2},
                                      {"disk_tables", disk_tables},      {"yaml", yaml},
                                      {"deflate_blocks", deflate_blocks}};

} // namespace
} // namespace troupe::fuzz
