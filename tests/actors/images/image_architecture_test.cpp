#include "actors/images/instance_image.hpp"
#include "actors/records/image_records.hpp"
#include "messages/architecture_table.hpp"
#include "tests/actors/fakes.hpp"

#include <array>

using namespace troupe;

TEST_CASE("an image that was stored with an alias of its architecture is shown and used") {
  folder home;
  auto db = open_db(home.path);
  const std::string fingerprint(64, 'a'), host = host_architecture();
  auto image = message<schema::ImageSpec>::make([&](schema::ImageSpec::Builder i) {
    i.setFingerprint(fingerprint);
    i.setArchitecture(std::string{architecture_named(host)->debian});
  });
  batch change;
  change.writes.push_back(put(table::images, in_project("default", fingerprint), image));
  auto committed = db->commit(std::array{std::move(change)});
  REQUIRE(committed.front().has_value());

  auto source = message<schema::InstanceSource>::make([&](auto s) { s.setFingerprint(fingerprint); });
  auto chosen =
      source.read([&](auto s) { return choose_image(db->read(), "default", s, schema::InstanceType::CONTAINER); });
  REQUIRE(chosen);
  CHECK(chosen->architecture == host);
  auto shown = changed(image, [&](auto i) { show_image(db->read(), "default", i); });
  CHECK(shown.read([](auto i) { return text(i.getArchitecture()); }) == host);
}

TEST_CASE("a host runs containers of its own architecture and of its personalities") {
  CHECK(runs_containers_of("x86_64", "i386"));
  CHECK(runs_containers_of("x86_64", "x86_64 x86_64"));
  CHECK(runs_containers_of("aarch64", "armel"));
  CHECK_FALSE(runs_containers_of("i686", "amd64"));
  CHECK_FALSE(runs_containers_of("ppc64le", "powerpc"));
  CHECK_FALSE(runs_containers_of("x86_64", ""));
}
