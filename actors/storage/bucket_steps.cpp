#include "actors/storage/bucket_steps.hpp"

#include "backends/storage/storage_driver.hpp"
#include "messages/try.hpp"

namespace troupe {
namespace {

constexpr int verifications_max = 8;

struct bucket_work {
  const store& db;
  bucket_store& buckets;
  std::string key;
  bucket_id id;

  static outcome<bucket_work> of(const volume_work& at, const saga_step& step) {
    auto args = arguments_of<mail::BucketStep>(step);
    if (!at.driver.buckets()) return fail(fault::unsupported, "The storage pool " + at.pool + " holds no buckets");
    return bucket_work{
        at.db, *at.driver.buckets(), text(args->getRecord()), {text(args->getName()), text(args->getUuid())}};
  }

  outcome<bucket_settings> recorded() const {
    auto found = recorded_settings(db.read(), key, id);
    return found ? outcome<bucket_settings>{*found} : fail(fault::not_found, "Storage bucket not found");
  }

  outcome<void> configure(const bucket_change& change, bool is_new) const {
    auto done = buckets.configure_bucket(id, [&]() -> outcome<bucket_settings> {
      auto wanted = is_new ? bucket_settings{} : TRY(recorded());
      change.apply(wanted);
      return wanted;
    });
    return done || (change.removes && done.error().code == fault::not_found) ? outcome<void>{}
                                                                             : tl::unexpected{done.error()};
  }

  // Another member may write the same bucket meanwhile, so this ends only with a read that finds no difference.
  outcome<void> follow_records() const {
    for (int round = 0; round < verifications_max; ++round) {
      auto differed = buckets.configure_bucket(id, [&] { return recorded(); });
      if (!differed)
        return differed.error().code == fault::not_found ? outcome<void>{} : tl::unexpected{differed.error()};
      if (!*differed) return {};
    }
    return fail(fault::busy, "The keys of the bucket " + id.name + " keep changing; try again");
  }

  outcome<void> destroy_unrecorded() const { return recorded() ? outcome<void>{} : buckets.destroy_bucket(id); }
};

} // namespace

saga_step bucket_step(std::string kind, const std::string& key, schema::StorageBucket::Reader bucket) {
  return typed_step<mail::BucketStep>(std::move(kind), [&](mail::BucketStep::Builder step) {
    step.setPool(bucket.getPool());
    step.setRecord(key);
    step.setName(bucket.getStoredName());
    step.setUuid(bucket.getUuid());
  });
}

void add_bucket_change(saga& plan, const std::string& key, schema::StorageBucket::Reader bucket, bucket_change change) {
  plan.input = std::make_shared<const bucket_change>(std::move(change));
  plan.before.push_back(bucket_step("bucket.change", key, bucket));
  plan.after.push_back(bucket_step("bucket.verify", key, bucket));
}

outcome<void> act_on_bucket(const volume_work& at, const step_act& act) {
  auto work = TRY(bucket_work::of(at, act.step()));
  if (act.kind() == "bucket.verify") return work.follow_records();
  if (act.kind() == "bucket.destroy") return work.destroy_unrecorded();
  auto change = input_of<bucket_change>(act);
  if (!change) return fail(fault::internal, "The change of the bucket was lost");
  bool is_new = act.kind() == "bucket.create";
  if (is_new) TRY(work.buckets.create_bucket(work.id));
  return work.configure(*change, is_new);
}

outcome<void> undo_on_bucket(const volume_work& at, const saga_step& step) {
  auto work = TRY(bucket_work::of(at, step));
  return step.kind == "bucket.create" ? work.destroy_unrecorded() : work.follow_records();
}

} // namespace troupe
