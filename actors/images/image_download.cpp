#include "actors/images/image_download.hpp"

#include "actors/config/inherited_setting.hpp"
#include "actors/images/remote_place.hpp"
#include "actors/storage/disk_room.hpp"
#include "backends/image/oci/registry.hpp"

#include <cmath>
#include <format>

namespace troupe {
namespace {

using steady = std::chrono::steady_clock;

// As LXD's clients show sizes.
std::string size_text(double bytes) {
  constexpr const char* units[] = {"B", "kB", "MB", "GB", "TB"};
  size_t unit = 0;
  for (; bytes >= 1000 && unit + 1 < std::size(units); ++unit) bytes /= 1000;
  return std::format("{:.{}f}{}", bytes, unit ? 1 : 0, units[unit]);
}

std::string time_text(double seconds) {
  auto all = static_cast<int64_t>(std::llround(seconds));
  if (all < 60) return std::to_string(all) + "s";
  return all < 3600 ? std::to_string(all / 60) + "m" + std::to_string(all % 60) + "s"
                    : std::to_string(all / 3600) + "h" + std::to_string(all / 60 % 60) + "m";
}

// "45% of 380.2MB (12.3MB/s, 17s left)"
operation_progress transferred_so_far(uint64_t done, uint64_t total, steady::time_point since) {
  auto seconds = std::chrono::duration<double>(steady::now() - since).count();
  auto rate = seconds > 0 ? static_cast<double>(done) / seconds : 0;
  auto text = total > 0 ? std::to_string(done * 100 / total) + "% of " + size_text(static_cast<double>(total))
                        : size_text(static_cast<double>(done));
  if (rate > 0) {
    text += " (" + size_text(rate) + "/s";
    if (total > done) text += ", " + time_text(static_cast<double>(total - done) / rate) + " left";
    text += ")";
  }
  return {"", "download_progress", text, "bytes", done, total};
}

bool is_of_type(const image_facts& facts, schema::FoundImage::Reader found) {
  bool known = view(found.getSpec().getUpdateSource().getProtocol()) != "direct"; // its URL says nothing of it
  return !known || facts.virtual_machine == (found.getSpec().getType() == schema::InstanceType::VIRTUAL_MACHINE);
}

// Whoever looked at the server's words only has judged by them: what comes must be that.
outcome<image_facts> check_promise(outcome<image_facts> facts, const found_image& found, const image_place& place) {
  if (!facts) return facts;
  return found.read([&](schema::FoundImage::Reader i) -> outcome<image_facts> {
    auto server = shown_web_url(place.server);
    if (facts->fingerprint != view(i.getSpec().getFingerprint()))
      return fail(fault::invalid,
                  server + " sent a different image than it announced: its fingerprint is " + facts->fingerprint);
    if (!is_of_type(*facts, i))
      return fail(fault::invalid, server + " sent an image for a different instance type than it announced");
    return std::move(*facts);
  });
}

// Another project may have it from the same server, which shows it to anybody: then nothing has to come again. Who has
// it from elsewhere has perhaps kept it for himself.
bool is_same_server(schema::ImageSource::Reader a, schema::ImageSource::Reader b) {
  return a.getServer() == b.getServer() && a.getProtocol() == b.getProtocol() &&
         a.getCertificate() == b.getCertificate();
}

outcome<image_upload> open_known(services& with, const found_image& found, const image_place& place) {
  auto records = with.db.read();
  auto [fingerprint, file] = found.read([](auto i) {
    return std::pair{text(i.getSpec().getFingerprint()), text(i.getSpec().getFilename())};
  });
  for (auto& project : projects_with_image(records, fingerprint)) {
    auto image = load<schema::ImageSpec>(records, table::images, in_project(project, fingerprint));
    auto [same, split] = image->read([&](schema::ImageSpec::Reader i) {
      bool is_same =
          found.read([&](auto f) { return is_same_server(i.getUpdateSource(), f.getSpec().getUpdateSource()); });
      return std::pair{is_same, i.getSplit()};
    });
    if (!same || !place.secret.empty()) continue;
    auto files = with.image_files.open(fingerprint, split);
    if (!files) continue;
    image_upload out{std::move(files->front()), {}, file};
    if (split) out.rootfs = std::move(files->back());
    return out;
  }
  return fail(fault::not_found, "No project has this image from that server");
}

// Only the project's own images: a manifest could else name the digest of another tenant's private layer.
oci::stored_archives archives_of_project(services& with, const std::string& project) {
  return [&with, prefix = project + '/'](const auto& visit) {
    std::vector<std::string> fingerprints;
    with.db.read().scan(table::images, prefix, [&](std::string_view key, std::string_view) {
      fingerprints.emplace_back(key.substr(prefix.size()));
      return true;
    });
    for (const auto& each : fingerprints)
      if (auto files = with.image_files.open(each, false)) visit(files->front());
  };
}

outcome<image_upload> download_files(services& with, const found_image& found, const image_place& place,
                                     const std::string& project, const progress_sink& progress,
                                     const cancel_token& stop) {
  const auto space = room_for_image(with.db.read(), project);
  if (place.protocol != "oci") return fetch_image(found, place, with.dir.spool, space, progress, stop);
  auto digest = found.read([](auto image) { return text(image.getSpec().getFingerprint()); });
  return oci::pull(place, {digest, with.dir.spool, space, archives_of_project(with, project)}, progress, stop);
}

// The operation that brings an image is a part of the one that wanted it first.
std::shared_ptr<const header> part_of(const step_act& first) {
  auto out = std::make_shared<header>(*first.head);
  out->project = first.arg("project");
  out->parent = first.operation();
  out->request_id.clear();
  out->request_digest.clear();
  return out;
}

} // namespace

std::function<operation_progress(uint64_t done, uint64_t total)> told_transfer() {
  return [since = steady::now()](uint64_t done, uint64_t total) { return transferred_so_far(done, total, since); };
}

progress_sink now_and_then(progress_sink tell) {
  static constexpr auto pause = std::chrono::milliseconds{250};
  return [tell = std::move(tell), last = steady::time_point{}](uint64_t done, uint64_t total) mutable {
    if (steady::now() - last < pause && done != total) return;
    last = steady::now();
    tell(done, total);
  };
}

outcome<import_image> download_of(services& with, const step_act& wanted, const std::string& credentials,
                                  std::function<void(const operation_progress&)> tell) {
  auto records = with.db.read();
  auto found = answer_at(records, std::string{wanted.arg("answer")});
  if (!found) return fail(fault::not_found, "The source server of the image is no longer known; try again");
  auto [place, trusted] = found->read([](schema::FoundImage::Reader i) {
    auto out = place_of(i.getSpec());
    out.secret = text(i.getSecret());
    return std::pair{std::move(out), i.getSpec().getUpdateSource().getTrusted()};
  });
  auto route = route_to(records, *wanted.head, place, trusted || may_ask_anybody(*wanted.head));
  if (!route) return tl::unexpected{route.error()};
  place.by = std::move(*route);
  place.credentials = credentials;

  import_image out;
  out.head = part_of(wanted);
  out.asked = wanted.head->project;
  out.upload = std::make_shared<image_upload>();
  out.expected_fingerprint = wanted.arg("image");
  *out.size = found->read([](auto i) { return static_cast<uint64_t>(i.getSpec().getSize()); });
  out.tell = told_transfer();
  bool updates = is_true(inherited_setting(records, out.head->project, "images.auto_update_cached")) &&
                 place.secret.empty() && place.protocol != "direct" && place.protocol != "oci";
  out.found = changed(*found, [&](schema::FoundImage::Builder image) { image.getSpec().setAutoUpdate(updates); });
  out.make = [&with, place = place, found = *found, files = out.upload, text = out.tell, tell,
              home = out.head->project](const progress_sink& progress, cancel_token* stop) -> outcome<image_facts> {
    auto both = now_and_then([&](uint64_t done, uint64_t total) {
      progress(done, total);
      tell(text(done, total));
    });
    auto came = open_known(with, found, place);
    if (!came) came = download_files(with, found, place, home, both, *stop);
    if (!came) return tl::unexpected{came.error()};
    *files = std::move(*came);
    return check_promise(with.image_files.inspect(*files, nullptr, stop), found, place);
  };
  return out;
}

progress_sink report_transfer(const services& with, const std::string& operation) {
  return now_and_then(
      [operations = with.find(role::operations), operation, text = told_transfer()](uint64_t done, uint64_t total) {
        auto progress = text(done, total);
        post(operations, progress.of(operation));
      });
}

} // namespace troupe
