#include "actors/storage/image_replicas.hpp"

#include "actors/config/server_keys.hpp"
#include "actors/messaging/cluster_view.hpp"
#include "actors/messaging/commit.hpp"
#include "actors/records/image_holders.hpp"
#include "backends/image/image_store.hpp"

#include <future>

namespace troupe {
namespace {

outcome<unique_fd> download_from(const services& with, member_id whom, std::string target) {
  auto network = with.cluster->network();
  if (!network) return fail(fault::unavailable, "The server is stopping");
  auto result = std::make_shared<std::promise<outcome<unique_fd>>>();
  network->download(whom, std::move(target), [result](outcome<unique_fd> file) { result->set_value(std::move(file)); });
  return result->get_future().get();
}

outcome<void> fetch_from(const services& with, member_id whom, const std::string& fingerprint, bool split) {
  auto url = "/internal/cluster/images/" + fingerprint;
  auto metadata = download_from(with, whom, url + "/metadata");
  auto rootfs = metadata && split ? download_from(with, whom, url + "/rootfs") : unique_fd{};
  if (!metadata || !rootfs) return tl::unexpected{metadata ? rootfs.error() : metadata.error()};
  image_upload files{std::move(*metadata), std::move(*rootfs)};
  auto facts = with.image_files.inspect(files, nullptr);
  if (!facts) return tl::unexpected{facts.error()};
  if (facts->fingerprint != fingerprint) return fail(fault::corrupt, "The image files on the other member are damaged");
  return with.image_files.keep(files, *facts);
}

// The report of a new image may still be on its way, so the others are asked, too.
std::vector<member_id> members_to_ask(const snapshot& records, const std::string& fingerprint) {
  std::vector<member_id> out;
  for (auto& list : {holders_of_image(records, fingerprint), all_members(records)})
    for (auto& one : list)
      if (one.online && one.id != own_member(records) && std::count(out.begin(), out.end(), one.id) == 0)
        out.push_back(one.id);
  return out;
}

std::optional<bool> is_split_image(const snapshot& records, const std::string& fingerprint) {
  auto projects = projects_with_image(records, fingerprint);
  if (projects.empty()) return std::nullopt;
  return load<schema::ImageSpec>(records, table::images, in_project(projects.front(), fingerprint))->read([](auto i) {
    return i.getSplit();
  });
}

void record_own_images(const services& with) {
  auto here = with.image_files.list();
  auto records = with.db.read();
  if (!here || !is_clustered(records)) return;
  std::erase_if(*here, [&](auto& one) { return projects_with_image(records, one).empty(); });
  batch change{{unchanged(records, table::meta, own_member_key)}};
  for (auto& one : *here)
    if (!records.get(table::own_images, one)) change.writes.push_back({table::own_images, one, ""});
  for (auto& one : keys_of(records, table::own_images))
    if (!std::binary_search(here->begin(), here->end(), one)) change.writes.push_back(erase(table::own_images, one));
  if (!change.writes.empty()) post(with.find(role::store), propose{change});
}

std::set<std::string> images_to_fetch(const snapshot& records) {
  auto copies = static_cast<size_t>(server_number(records, "cluster.images_minimal_replica")); // -1: as many as can be
  std::set<std::string> out;
  if (is_witness_here(records)) return out;
  for (auto& key : keys_of(records, table::images)) {
    auto fingerprint = key.substr(key.find('/') + 1);
    if (records.get(table::own_images, fingerprint)) continue;
    auto holders = holders_of_image(records, fingerprint);
    std::erase_if(holders, [](auto& one) { return !one.online; });
    if (!holders.empty() && holders.size() < copies && own_rank_for_image(records, fingerprint) < copies)
      out.insert(fingerprint);
  }
  return out;
}

} // namespace

outcome<void> fetch_from_members(const services& with, const std::string& fingerprint) {
  if (!is_clustered(with.db.read())) return {};
  auto split = is_split_image(with.db.read(), fingerprint);
  if (!split || with.image_files.open(fingerprint, *split)) return {};
  std::string why = "no online member has them";
  auto sources = members_to_ask(with.db.read(), fingerprint);
  for (auto whom : sources) {
    auto done = fetch_from(with, whom, fingerprint, *split);
    if (done) record_own_images(with);
    if (done) return {};
    if (done.error().code != fault::not_found) why = done.error().message;
  }
  return fail(fault::unavailable, "The files of image " + fingerprint.substr(0, 12) + " cannot be fetched: " + why);
}

outcome<void> keep_image_replicas(const services& with) {
  record_own_images(with);
  outcome<void> all;
  auto wanted = images_to_fetch(with.db.read());
  for (auto& one : wanted)
    if (auto done = fetch_from_members(with, one); !done) all = done;
  return all;
}

} // namespace troupe
