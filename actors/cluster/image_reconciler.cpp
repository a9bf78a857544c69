#include "actors/cluster/image_reconciler.hpp"

#include "actors/images/image_change.hpp"
#include "actors/messaging/fiber_requests.hpp"
#include "actors/operations/helper_steps.hpp"
#include "actors/storage/image_replicas.hpp"

namespace troupe {

void image_reconciler::reconcile() {
  constexpr std::chrono::seconds retry_pause{30};
  outcome<void> fetched;
  const auto stored = run_blocking(download_threads_, [&with = with_, &fetched] {
    fetched = keep_image_replicas(with);
    return with.image_files.list();
  });
  if (stored)
    start_removing_unused(*stored);
  else if (fetched)
    fetched = tl::unexpected{stored.error()};
  if (fetched) return;
  log().warn("{}", fetched.error().message);
  rounds_.request_after(retry_pause);
}

void image_reconciler::start_removing_unused(const std::vector<std::string>& stored_fingerprints) {
  const auto records = with_.db.read();
  std::set<std::string> fingerprints{stored_fingerprints.begin(), stored_fingerprints.end()};
  for (const auto& key : keys_of(records, table::image_volumes)) fingerprints.insert(key.substr(key.rfind('/') + 1));
  for (const auto& fingerprint : fingerprints)
    if (projects_with_image(records, fingerprint).empty()) removals_.run([this, fingerprint] { remove(fingerprint); });
}

void image_reconciler::remove(const std::string& fingerprint) {
  const auto steps = steps_after_removal(with_.db.read(), fingerprint);
  if (const auto removed = perform_steps(removals_.self, with_, steps); !removed)
    return log().warn("This member cannot remove a deleted image: {}", removed.error().message);

  const auto records = with_.db.read();
  if (!projects_with_image(records, fingerprint).empty()) return;
  batch unloaded;
  for (const auto& key : keys_of(records, table::image_volumes))
    if (key.ends_with('/' + fingerprint)) unloaded.writes.push_back(erase(table::image_volumes, key));
  if (!unloaded.writes.empty()) propose_quietly(removals_.self, with_, unloaded);
}

} // namespace troupe
