#include "actors/images/remote_place.hpp"

#include "actors/daemon/image_upkeep.hpp"
#include "actors/images/image_copy.hpp"
#include "messages/rights.hpp"
#include "tests/actors/fakes.hpp"

#include <array>

using namespace troupe;

namespace {

const std::string one(64, 'a'), two(64, 'b');
constexpr int64_t hour = 3600, day = 24 * hour;

struct remote_stage {
  folder home;
  std::unique_ptr<store> db = open_db(home.path);

  void write(batch change) {
    auto results = db->commit(std::array{std::move(change)});
    REQUIRE(results.front().has_value());
  }
  void write(troupe::write record) {
    batch change;
    change.writes.push_back(std::move(record));
    write(std::move(change));
  }
  void project(const std::string& name, const config_map& config) {
    write(put(table::projects, name, message<schema::ProjectSpec>::make([&](schema::ProjectSpec::Builder p) {
                fill(p.initConfig(static_cast<unsigned>(config.size())), config);
              })));
  }
  void image(const std::string& fingerprint, int64_t came, std::function<void(schema::ImageSpec::Builder)> more) {
    write(put(table::images, in_project("default", fingerprint),
              message<schema::ImageSpec>::make([&](schema::ImageSpec::Builder i) {
                i.setFingerprint(fingerprint);
                i.setUploadedAt(came * second_ns);
                more(i);
              })));
  }
};

header of(trust level, const std::string& project) {
  header out;
  out.who.level = level;
  out.who.protocol = "tls";
  out.who.projects = {project};
  out.project = project;
  return out;
}

image_place place(const std::string& server) { return {"simplestreams", server}; }

} // namespace

TEST_CASE("a restricted project uses public servers, or those that it names") {
  remote_stage s;
  s.project("free", {{"restricted", "false"}, {"restricted.images.servers", "a.example"}});
  s.project("bound", {{"restricted", "true"}});
  s.project("listed", {{"restricted", "true"}, {"restricted.images.servers", "a.example, b.example:8443"}});
  auto records = s.db->read();
  auto way = [&](const header& who, const std::string& server) {
    auto trusted = may_ask_anybody(who);
    auto route = route_to(records, who, place(server), trusted);
    return !route ? "none" : !route->public_only ? "any" : route->known_hosts.empty() ? "public" : "named";
  };
  CHECK(way(of(trust::restricted, "free"), "https://x.example") == std::string{"any"});
  CHECK(way(of(trust::restricted, "bound"), "https://x.example") == std::string{"public"});
  CHECK(way(of(trust::restricted, "listed"), "https://x.example") == std::string{"none"});
  CHECK(way(of(trust::restricted, "listed"), "https://a.example/streams") == std::string{"named"});
  CHECK(way(of(trust::restricted, "listed"), "https://a.example:8443") == std::string{"none"});
  CHECK(way(of(trust::restricted, "listed"), "https://b.example:8443") == std::string{"named"});
  CHECK(way(of(trust::full, "listed"), "https://x.example") == std::string{"any"});
}

TEST_CASE("an answer is found by who asks the same, and by nobody else") {
  auto asked = place("https://a.example");
  asked.what = {"debian/12", "container", "x86_64"};
  auto key = answer_key(asked);
  CHECK(answer_key(asked) == key);
  auto other = asked;
  other.secret = "s";
  CHECK(answer_key(other) != key);
  other = asked;
  other.by.certificate = "c";
  CHECK(answer_key(other) != key);
  other = asked;
  other.server += "/debian";
  other.what.name = "12";
  CHECK(answer_key(other) != key);
}

TEST_CASE("an image that was fetched for a launch goes when nobody has used it for ten days") {
  remote_stage s;
  auto now = now_seconds();
  auto cached = [](schema::ImageSpec::Builder i) { i.setCached(true); };
  s.image(one, now - 20 * day, cached);
  s.image(two, now - 20 * day, [](auto) {});
  CHECK(next_moment_of_image(s.db->read(), "default", one) == now - 10 * day);
  CHECK(due_for_image(s.db->read(), "default", one).get<delete_image>());
  CHECK(!next_moment_of_image(s.db->read(), "default", two));
  auto use = image_used(s.db->read(), "default", one, (now - day) * second_ns);
  s.write(use);
  CHECK(next_moment_of_image(s.db->read(), "default", one) == now + 9 * day);
  CHECK(due_for_image(s.db->read(), "default", one).is_empty());
  s.project("default", {{"images.remote_cache_expiry", "0"}});
  CHECK(!next_moment_of_image(s.db->read(), "default", one));
}

TEST_CASE("an image that is kept up to date is looked for some hours after its server has answered") {
  remote_stage s;
  auto now = now_seconds();
  auto asked = place("https://a.example");
  asked.what = {"debian/12", "container", "x86_64"};
  s.image(one, now - 20 * day, [](schema::ImageSpec::Builder i) {
    i.setAutoUpdate(true);
    auto source = i.initUpdateSource();
    source.setProtocol("simplestreams");
    source.setServer("https://a.example");
    source.setAlias("debian/12");
    source.setImageType("container");
    source.setArchitecture("x86_64");
  });
  CHECK(due_for_image(s.db->read(), "default", one).get<refresh_image>());
  auto answer = found_image::make([&](schema::FoundImage::Builder i) {
    i.initSpec().setFingerprint(one);
    i.setAnsweredAt((now - 2 * hour) * second_ns);
  });
  s.write(remember_answer(s.db->read(), asked, answer));
  CHECK(next_moment_of_image(s.db->read(), "default", one) == now + 4 * hour);
  s.write({table::config, "images.auto_update_interval", "0"});
  CHECK(!next_moment_of_image(s.db->read(), "default", one));
}
