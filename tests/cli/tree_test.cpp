#include "cli/base/fields.hpp"
#include "cli/base/interrupt.hpp"
#include "cli/base/progress.hpp"
#include "cli/http/server.hpp"
#include "cli/image/form_reader.hpp"
#include "cli/tree/image_fetch.hpp"
#include "cli/tree/product_list.hpp"
#include "cli/tree/tree_folder.hpp"
#include "runtime/base/sha256.hpp"
#include "tests/support/catch.hpp"

#include "fake_server.hpp"

#include <fstream>

using namespace troupe;
using namespace troupe::test;
using nlohmann::json;

namespace {

std::string sum_of(const std::string& text) {
  sha256_sum sum;
  sum.add(text);
  return sum.hex();
}

json image_of(const std::string& fingerprint, const std::vector<std::string>& aliases, const json& more = {}) {
  json out{{"fingerprint", fingerprint},   {"architecture", "x86_64"}, {"type", "container"},
           {"properties", json::object()}, {"aliases", json::array()}, {"created_at", "2024-01-31T07:42:05Z"}};
  for (auto& alias : aliases) out["aliases"].push_back({{"name", alias}});
  if (more.is_object()) out.update(more);
  return out;
}

const json& first_product(const json& list) { return *list.at("products").begin(); }

/// A folder of the test's own, and a server that has one image of these bytes.
struct scene {
  explicit scene(const std::string& content_type, const std::string& body)
      : fake{[=](const seen_request&) {
          return "HTTP/1.1 200 OK\r\nContent-Type: " + content_type +
                 "\r\nContent-Length: " + std::to_string(body.size()) + "\r\n\r\n" + body;
        }} {
    std::filesystem::create_directory(folder);
  }
  outcome<json> fetch(const json& image) {
    progress shown{"test"};
    return fetch_image(server{fake.dir()}, image, folder, shown);
  }
  size_t files() const { return static_cast<size_t>(std::distance(std::filesystem::directory_iterator{folder}, {})); }

  fake_server fake;
  std::string folder = fake.dir() + "/images";
};

std::string form_of(const std::vector<std::string>& parts) {
  std::string out;
  for (auto& part : parts) out += "--b0\r\nContent-Disposition: form-data; name=\"x\"\r\n\r\n" + part + "\r\n";
  return out + "--b0--\r\n";
}

} // namespace

TEST_CASE("a form is read whole however it is cut", "[cli][tree]") {
  const std::vector<std::string> parts{"one\r\n--b", "", std::string("\r\n\0--b1", 7)};
  auto text = form_of(parts);
  for (size_t step = 1; step <= text.size(); ++step) {
    std::vector<std::string> got(parts.size());
    form_reader form{[&](size_t part, std::string_view bytes) {
      got.at(part) += bytes;
      return outcome<void>{};
    }};
    for (size_t at = 0; at < text.size(); at += step) REQUIRE(form.take(text.substr(at, step)));
    CHECK(form.is_complete());
    REQUIRE(got == parts);
  }
}

TEST_CASE("a form without an end to its first line is refused", "[cli][tree]") {
  form_reader form{[](size_t, std::string_view) { return outcome<void>{}; }};
  CHECK_FALSE(form.take(std::string(20'000, '-')));
}

TEST_CASE("an image of two files keeps its fingerprint", "[cli][tree]") {
  struct {
    const char *type, *start, *ftype, *sum;
  } rows[] = {{"container", "hsqs", "squashfs", "combined_squashfs_sha256"},
              {"container", "\x1f\x8b..", "root.tar.xz", "combined_rootxz_sha256"},
              {"virtual-machine", "QFI\xfb", "disk-kvm.img", "combined_disk-kvm-img_sha256"}};
  for (auto& row : rows) {
    auto root = row.start + std::string(300'000, 'r');
    auto fingerprint = sum_of("meta" + root);
    scene s{"multipart/form-data; boundary=b0", form_of({"meta", root})};
    auto items = s.fetch(image_of(fingerprint, {}, {{"type", row.type}}));
    REQUIRE(items);
    CHECK(items->at("lxd.tar.xz").at(row.sum) == fingerprint);
    CHECK(items->at("incus.tar.xz").at(row.sum) == fingerprint);
    CHECK(items->at("incus.tar.xz").at("path") == items->at("lxd.tar.xz").at("path"));
    CHECK(items->at(row.ftype).at("sha256") == sum_of(root));
    CHECK(items->at(row.ftype).at("size") == root.size());
    CHECK(items->at(row.ftype).at("path") == "images/" + fingerprint + "." + row.ftype);
    CHECK(std::filesystem::file_size(s.folder + "/" + fingerprint + "." + row.ftype) == root.size());
    CHECK(s.files() == 2);
  }
}

TEST_CASE("an image of one file is offered to LXD and to Incus", "[cli][tree]") {
  scene s{"application/octet-stream", "tarball"};
  auto items = s.fetch(image_of(sum_of("tarball"), {}));
  REQUIRE(items);
  CHECK(items->at("lxd_combined.tar.gz").at("sha256") == sum_of("tarball"));
  CHECK(items->at("incus_combined.tar.gz").at("ftype") == "incus_combined.tar.gz");
  CHECK(s.files() == 1);
}

TEST_CASE("what is not the image leaves no file", "[cli][tree]") {
  scene s{"application/octet-stream", "tarball"};
  CHECK(s.fetch(image_of(sum_of("other"), {})).error().code == fault::corrupt);
  CHECK(s.fetch(image_of(sum_of("tarball"), {}, {{"type", "virtual-machine"}})).error().code == fault::unsupported);
  CHECK(s.files() == 0);
}

TEST_CASE("a refused download says why", "[cli][tree]") {
  fake_server fake{[](const seen_request&) { return refused(404, "Image not found"); }};
  http_call call{.target = "/1.0/images/x/export"};
  call.taker = [](std::string_view, std::string_view) { return fail(fault::internal, "This is no file"); };
  auto got = server{fake.dir()}.download(call);
  REQUIRE_FALSE(got);
  CHECK(got.error() == error{fault::not_found, "Image not found"});
}

TEST_CASE("a product says what is known of its image", "[cli][tree]") {
  json properties{{"os", "Debian"},     {"release", "bookworm"},
                  {"variant", "cloud"}, {"serial", "20240102_05:24"},
                  {"label", "beta"},    {"requirements.secureboot", "false"}};
  auto image = image_of(std::string(64, 'a'), {"debian/12", "d"},
                        {{"properties", properties}, {"expires_at", "2028-06-30T00:00:00Z"}});
  json items{{"squashfs", {{"ftype", "squashfs"}}}};
  auto list = product_list({{image, items}});
  CHECK(list.at("format") == "products:1.0");
  CHECK(list.at("products").begin().key() == "Debian:bookworm:amd64:cloud:aaaaaaaaaaaa");
  auto& product = first_product(list);
  CHECK(product.at("aliases") == "d,debian/12");
  CHECK(product.at("arch") == "amd64");
  CHECK(product.at("release_title") == "bookworm");
  CHECK(product.at("support_eol") == "2028-06-30");
  CHECK(product.at("requirements") == json{{"secureboot", "false"}});
  CHECK(product.at("lxd_requirements") == product.at("requirements"));
  CHECK(product.at("versions").at("20240102_05:24") == json{{"items", items}, {"label", "beta"}});
  auto index = index_of(list).at("index").at("images");
  CHECK(index.at("path") == "streams/v1/images.json");
  CHECK(index.at("products") == json{"Debian:bookworm:amd64:cloud:aaaaaaaaaaaa"});
}

TEST_CASE("a version is named after the day of its image", "[cli][tree]") {
  auto serial = [](const json& more) {
    return first_product(product_list({{image_of(std::string(64, 'a'), {}, more), json::object()}}))
        .at("versions")
        .begin()
        .key();
  };
  CHECK(serial({}) == "20240131_07:42");
  CHECK(serial({{"properties", {{"serial", "20241399"}}}}) == "20240131_07:42");
  CHECK(serial({{"created_at", "1970-01-01T00:00:00Z"}, {"uploaded_at", "2025-02-03T04:05:06Z"}}) == "20250203_04:05");
  CHECK(serial({{"created_at", "0001-01-01T00:00:00Z"}}) == "19700102_00:00");
}

TEST_CASE("the architecture is left out of an alias that is free without it", "[cli][tree]") {
  const json arm{{"architecture", "aarch64"}};
  auto aliases = [](const std::vector<json>& images) {
    std::vector<tree_image> all;
    all.reserve(images.size());
    for (auto& image : images) all.push_back({image, json::object()});
    std::vector<std::string> out;
    auto list = product_list(all);
    for (auto& product : list.at("products")) out.push_back(product.at("aliases"));
    return out;
  };
  using texts = std::vector<std::string>;
  auto a = std::string(64, 'a'), b = std::string(64, 'b');
  CHECK(aliases({image_of(a, {"d"}), image_of(b, {"d/arm64"}, arm)}) == texts{"d", "d"});
  CHECK(aliases({image_of(a, {"d", "d/amd64"}), image_of(b, {"d/aarch64"}, arm)}) == texts{"d", "d"});
  CHECK(aliases({image_of(a, {"d"}, arm), image_of(b, {"d/arm64"}, arm)}) == texts{"d", "d/arm64"});
  CHECK(aliases({image_of(a, {"/amd64", "a,b"})}) == texts{"/amd64"});
}

TEST_CASE("a tree drops the files of images that are gone, and nothing else", "[cli][tree]") {
  fake_server fake{[](const seen_request&) { return std::string{}; }};
  auto path = fake.dir() + "/tree", a = std::string(64, 'a'), b = std::string(64, 'b');
  auto open = [&] { return tree_folder::open(path); };
  auto put = [&](const std::string& name) { std::ofstream{path + "/images/" + name} << "four"; };
  auto is_there = [&](const std::string& name) { return std::filesystem::exists(path + "/images/" + name); };
  auto listed = [](const std::string& fingerprint) {
    json items{{"squashfs", {{"path", "images/" + fingerprint + ".squashfs"}, {"size", 4}}}};
    return product_list({{image_of(fingerprint, {}), items}});
  };
  {
    auto tree = open();
    REQUIRE(tree);
    CHECK(open().error().code == fault::busy);
    CHECK(tree->known_items().empty());
    for (auto& name : {a + ".squashfs", b + ".squashfs", b + ".rootfs", "." + b + ".0", std::string{"README"}})
      put(name);
    CHECK(tree->publish(index_of(listed(a)), listed(a)) == 2);
  }
  for (auto& name : {a + ".squashfs", b + ".rootfs", std::string{"README"}}) CHECK(is_there(name));
  put("." + a + ".1");
  CHECK(open()->known_items().count(a) == 1);
  CHECK_FALSE(is_there("." + a + ".1"));
  std::filesystem::resize_file(path + "/images/" + a + ".squashfs", 3);
  CHECK(open()->known_items().empty());
  for (auto* foreign : {R"({"content_id":"images","products":{}})", "[]", ""}) {
    std::ofstream{path + "/streams/v1/images.json"} << foreign;
    CHECK(open().error().code == fault::wrong_state);
  }
}
