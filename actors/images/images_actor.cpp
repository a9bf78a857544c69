#include "actors/images/images.hpp"

#include "actors/images/image_change.hpp"
#include "actors/images/image_copy.hpp"
#include "actors/images/image_download.hpp"
#include "actors/images/image_publish.hpp"
#include "actors/images/image_send.hpp"
#include "actors/images/iso_downloads.hpp"
#include "actors/images/remote_catalog.hpp"
#include "actors/images/remote_images.hpp"
#include "actors/messaging/ask.hpp"
#include "actors/messaging/project_threads.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/projects/instance_admission.hpp"
#include "actors/records/image_records.hpp"
#include "actors/records/names.hpp"
#include "actors/storage/disk_room.hpp"
#include "actors/storage/image_replicas.hpp"
#include "backends/image/disk_repack.hpp"
#include "backends/image/remote/list_cache.hpp"
#include "messages/architecture_table.hpp"
#include "messages/far_time.hpp"

#include <algorithm>
#include <caf/event_based_actor.hpp>
#include <set>
#include <sys/stat.h>

namespace troupe {
namespace {

struct images_data {
  services& with;
  caf::event_based_actor* self;
  blocking_pool& threads;
  std::shared_ptr<list_cache> lists = std::make_shared<list_cache>(with.dir.spool);
  remote_images remote{with, self, threads, lists};
  iso_downloads isos{with, self, threads};
  remote_catalogs catalogs{with, self, threads, lists};
  // By operation: what ends the reading of its upload, and the fingerprint whose files are there before the record is.
  std::map<std::string, std::shared_ptr<cancel_token>> reading = {};
  std::map<std::string, std::string> storing = {};

  bool is_storing(std::string_view fingerprint) const {
    return std::any_of(storing.begin(), storing.end(), [&](auto& each) { return each.second == fingerprint; });
  }
};
using images_ptr = std::shared_ptr<images_data>;

answers<operation_record> begin(const images_ptr& me, outcome<std::shared_ptr<saga>> plan) {
  if (!plan) return plan.error();
  return hand_over(me->self, me->with.find(role::operations), begin_saga{*plan});
}

// What is planned with the answer of another server.
answers<operation_record> after_answer(const images_ptr& me, const find_remote_image& question,
                                       std::function<outcome<std::shared_ptr<saga>>()> plan) {
  auto promise = promise_of(me->self);
  me->remote.find(question, [me, promise, plan](const outcome<void>& known) {
    if (!known) return promise.deliver(known.error());
    auto made = plan();
    if (!made) return promise.deliver(made.error());
    ask_for(promise, me->self, me->with.find(role::operations), begin_saga{*made});
  });
  return promise;
}

// ---- import

const std::string& asking_project(const import_image& request) {
  return request.asked.empty() ? request.head->project : request.asked;
}

uint64_t bytes_of(const unique_fd& file) {
  struct stat info {};
  return file && fstat(file.get(), &info) == 0 ? static_cast<uint64_t>(info.st_size) : 0;
}

// The project must have room for it: judged as soon as its size is known, and at the commit, as others may come first.
outcome<void> judge_size(const images_ptr& me, const import_image& request, uint64_t bytes) {
  *request.size = bytes;
  auto room = admit_image(me->with.db.read(), request.head->project, bytes);
  return room ? outcome<void>{} : tl::unexpected{room.error()};
}

void judge_at_commit(saga& plan, const import_image& request) {
  plan.admit = [project = request.head->project, size = request.size](const snapshot& now) {
    return admit_image(now, project, *size);
  };
}

outcome<std::shared_ptr<saga>> plan_import(const images_ptr& me, const import_image& request) {
  bool converted = !request.disk_format.empty() && request.disk_format != "qcow2"; // its size is another one then
  auto bytes = converted || request.make ? std::max<uint64_t>(1, *request.size)
                                         : bytes_of(request.upload->metadata) + bytes_of(request.upload->rootfs);
  if (auto good = judge_size(me, request, bytes); !good) return tl::unexpected{good.error()};
  auto records = me->with.db.read();
  if (auto good = check_new_aliases(records, request.head->project, request.aliases); !good)
    return tl::unexpected{good.error()};
  if (auto good = check_profiles(records, find_project(records, asking_project(request)), request.profiles); !good)
    return tl::unexpected{good.error()};
  for (auto& [key, value] : request.properties)
    if (auto good = check_text("properties." + key, value); !good) return tl::unexpected{good.error()};
  auto plan = image_saga(in_project_asked(request.head, request.asked), "image.import", "Downloading image",
                         request.found ? request.expected_fingerprint : "upload");
  plan->may_cancel = true;
  plan->before.push_back({"image.store", {}});
  judge_at_commit(*plan, request);
  plan->input = std::make_shared<const import_image>(request);
  plan->owner = me->self;
  return plan;
}

outcome<std::shared_ptr<saga>> plan_publishing(const images_ptr& me, const publish_image& request) {
  import_image made;
  auto plan = plan_publish(me->with, request, made);
  if (!plan) return plan;
  if (auto good = check_new_aliases(me->with.db.read(), made.head->project, made.aliases); !good)
    return tl::unexpected{good.error()};
  if (auto good = judge_size(me, made, 1); !good) return tl::unexpected{good.error()};
  judge_at_commit(**plan, made);
  (*plan)->input = std::make_shared<const import_image>(std::move(made));
  (*plan)->owner = me->self;
  return plan;
}

// What its server says of an image goes before what the image says of itself, as with LXD.
void take_found(schema::ImageSpec::Builder image, schema::ImageSpec::Reader found) {
  if (found.getProperties().size() > 0) image.setProperties(found.getProperties());
  if (architecture_named(view(found.getArchitecture()))) image.setArchitecture(found.getArchitecture());
  if (found.getExpiresAt() > 0) image.setExpiresAt(found.getExpiresAt());
  image.setUpdateSource(found.getUpdateSource());
  image.setAutoUpdate(found.getAutoUpdate());
  image.setCached(true);
}

message<schema::ImageSpec> make_spec(const import_image& request, const image_facts& facts, bool with_profiles) {
  return message<schema::ImageSpec>::make([&](schema::ImageSpec::Builder image) {
    facts.metadata.read([&](schema::ImageMetadata::Reader meta) {
      auto properties = to_map(meta.getProperties());
      for (auto& [key, value] : request.properties) properties.insert_or_assign(key, value);
      fill(image.initProperties(static_cast<unsigned>(properties.size())), properties);
      image.setArchitecture(std::string{canonical_architecture(view(meta.getArchitecture()))});
      image.setCreatedAt(time_of_seconds(meta.getCreationDate()));
      image.setExpiresAt(time_of_seconds(meta.getExpiryDate()));
    });
    image.setFingerprint(facts.fingerprint);
    image.setFilename(request.upload->filename);
    image.setSize(static_cast<int64_t>(facts.size));
    image.setType(facts.virtual_machine ? schema::InstanceType::VIRTUAL_MACHINE : schema::InstanceType::CONTAINER);
    image.setPublic(request.is_public);
    image.setUploadedAt(now_ns());
    image.setSplit(facts.split);
    auto profiles = with_profiles ? request.profiles : std::vector<std::string>{"default"};
    fill(image.initProfiles(static_cast<unsigned>(profiles.size())), profiles);
    if (request.found) request.found->read([&](auto found) { take_found(image, found.getSpec()); });
  });
}

step_done stored(const snapshot& records, const import_image& request, const image_facts& facts) {
  step_result result;
  auto& more = result.more;
  auto& project = request.head->project;
  auto key = in_project(project, facts.fingerprint);
  more.conditions.push_back(absent(table::images, key));
  bool named = !request.profiles.empty(), apart = has_own_image_profiles(records, asking_project(request));
  more.writes.push_back(put(table::images, key, make_spec(request, facts, named && !apart)));
  if (named && apart)
    more.writes.push_back(put_image_profiles(asking_project(request), facts.fingerprint, request.profiles));
  more.events.push_back(lifecycle_event(*request.head, "image", facts.fingerprint, "image-created",
                                        image_url(facts.fingerprint),
                                        {{"type", facts.virtual_machine ? "virtual-machine" : "container"}}));
  add_aliases(more, project, facts.fingerprint, request.aliases);
  result.metadata = {{"fingerprint", '"' + facts.fingerprint + '"'}, {"size", '"' + std::to_string(facts.size) + '"'}};
  return result;
}

outcome<void> check_facts(const images_ptr& me, const std::string& operation, const import_image& request,
                          const image_facts& facts) {
  if (!request.expected_fingerprint.empty() && request.expected_fingerprint != facts.fingerprint)
    return fail(fault::invalid, "The fingerprint is " + facts.fingerprint + ", not what the client expected");
  if (me->with.db.read().get(table::images, in_project(request.head->project, facts.fingerprint)))
    return fail(fault::already_exists, "Image with same fingerprint already exists");
  if (auto good = judge_size(me, request, facts.size); !good) return good;
  if (me->is_storing(facts.fingerprint))
    return fail(fault::already_exists, "An image with same fingerprint is being imported");
  me->storing.emplace(operation, facts.fingerprint);
  return {};
}

progress_sink report_making(const services& with, const std::string& operation, const import_image& request) {
  return [operations = with.find(role::operations), operation, tell = request.tell](uint64_t done, uint64_t total) {
    auto progress = tell(done, total);
    post(operations, progress.of(operation));
  };
}

progress_sink report_to(const services& with, const std::string& operation) {
  return [operations = with.find(role::operations), operation, last = uint64_t{101}](uint64_t done,
                                                                                     uint64_t total) mutable {
    auto percent = total ? done * 100 / total : 0;
    if (percent == std::exchange(last, percent)) return;
    post(operations, operation_progress{operation, "", "", "bytes", done, total});
  };
}

outcome<image_facts> look_at(image_store& files, const std::string& spool, const import_image& request,
                             const progress_sink& progress, const cancel_token* stop) {
  auto& upload = *request.upload;
  // A qcow2 disk stays as it is, and is judged like that of any image: converted, it would lose what lies in other
  // files.
  if (!request.disk_format.empty() && request.disk_format != "qcow2") {
    if (!upload.rootfs)
      return fail(fault::invalid,
                  "A disk that needs conversion must be uploaded as a separate file, not inside the metadata tarball");
    auto disk = repack_disk(upload.rootfs, request.disk_format, spool, progress, stop);
    if (!disk) return tl::unexpected{disk.error()};
    upload.rootfs = std::move(*disk);
    upload.fingerprint.clear();
  }
  return files.inspect(upload, progress, stop);
}

void store_upload(const images_ptr& me, const step_act& act, step_promise promise) {
  auto came = input_of<import_image>(act);
  if (!came) return promise.deliver(error{fault::internal, "The uploaded file no longer exists"});
  auto& request = *came;
  auto stop = me->reading[act.operation()] = std::make_shared<cancel_token>();
  on_thread_for(
      act.head->project, me->threads, me->self,
      [&files = me->with.image_files, &spool = me->with.dir.spool, request, stop,
       sink = request.make ? report_making(me->with, act.operation(), request) : report_to(me->with, act.operation())] {
        return request.make ? request.make(sink, stop.get()) : look_at(files, spool, request, sink, stop.get());
      },
      [me, promise, request, operation = act.operation()](outcome<image_facts> facts) mutable {
        me->reading.erase(operation);
        if (!facts) {
          promise.deliver(facts.error());
          return;
        }
        if (auto good = check_facts(me, operation, request, *facts); !good) {
          promise.deliver(good.error());
          return;
        }
        auto kept = std::make_shared<image_facts>(std::move(*facts));
        on_thread_of(
            *me->with.long_work, me->self,
            [&files = me->with.image_files, upload = request.upload, kept] { return files.keep(*upload, *kept); },
            [me, promise, operation, request, kept](outcome<void> done) mutable {
              if (done) return promise.deliver(stored(me->with.db.read(), request, *kept));
              me->storing.erase(operation);
              promise.deliver(done.error());
            });
      });
}

// ---- files that go

// Files that no project has go. Until that is done nobody can store the same anew.
void forget_unused(const images_ptr& me, std::vector<std::string> fingerprints,
                   std::function<void(const outcome<void>&)> then) {
  auto records = me->with.db.read();
  std::erase_if(fingerprints,
                [&](auto& each) { return me->is_storing(each) || !projects_with_image(records, each).empty(); });
  for (auto& each : fingerprints) me->storing.emplace("gone/" + each, each);
  on_blocking_thread(
      me->self, me->with,
      [&files = me->with.image_files, fingerprints]() -> outcome<void> {
        for (auto& each : fingerprints)
          if (auto done = files.forget(each); !done) return done;
        return {};
      },
      [me, fingerprints, then](const outcome<void>& done) {
        for (auto& each : fingerprints) me->storing.erase("gone/" + each);
        then(done);
      });
}

// Completed late, it may meet the same image imported anew.
void forget_files(const images_ptr& me, const step_act& act, step_promise promise) {
  forget_unused(me, {std::string{act.arg("image")}}, [promise](const outcome<void>& done) mutable {
    if (done)
      promise.deliver(step_done{});
    else
      promise.deliver(done.error());
  });
}

void take_back(const images_ptr& me, const std::string& operation, undo_promise promise) {
  auto forgotten = [promise](const outcome<void>& done) { answer(promise, done); };
  if (auto mine = me->storing.extract(operation)) return forget_unused(me, {mine.mapped()}, forgotten);
  // It has stored nothing; or that was in an earlier life of the daemon or of this actor, and nobody knows what.
  on_blocking_thread(
      me->self, me->with, [&files = me->with.image_files] { return files.list(); },
      [me, forgotten](const outcome<std::vector<std::string>>& there) {
        if (!there) return forgotten(tl::unexpected{there.error()});
        forget_unused(me, *there, forgotten);
      });
}

// ---- to another server

void send_away(const images_ptr& me, const image_delivery& what, const std::string& operation) {
  auto stop = me->reading[operation] = std::make_shared<cancel_token>();
  auto tell = [operations = me->with.find(role::operations), operation, text = told_transfer()](uint64_t done,
                                                                                                uint64_t total) {
    auto progress = text(done, total);
    post(operations, progress.of(operation));
  };
  on_thread_for(
      what.operation.head->project, me->threads, me->self,
      [&with = me->with, what, stop, tell = now_and_then(tell)] {
        return fetch_from_members(with, what.fingerprint).and_then([&] {
          return send_files(with.image_files, what, tell, *stop);
        });
      },
      [me, operation](const outcome<void>& done) {
        me->reading.erase(operation);
        send(me->self, me->with.find(role::operations), finish_live{operation, done});
      });
}

answers<operation_record> begin_sending(const images_ptr& me, const send_image& request) {
  auto what = plan_delivery(me->with.db.read(), request);
  if (!what) return what.error();
  what->operation.owner = handle_of(me->self);
  auto promise = promise_of(me->self);
  auto begun = [me, promise, what = *what](const outcome<operation_record>& record) {
    if (record) send_away(me, what, id_of(*record));
    answer(promise, record);
  };
  ask<operation_record>(me->self, me->with.find(role::operations), what->operation, begun);
  return promise;
}

} // namespace

caf::behavior images(caf::event_based_actor* self, services& with, blocking_pool& threads) {
  auto me = std::make_shared<images_data>(images_data{with, self, threads});
  self->attach_functor([me] { // nobody waits for what goes on with other servers
    me->remote.stop();
    me->isos.stop();
    me->catalogs.stop();
    for (auto& [operation, stop] : me->reading) stop->cancel();
  });
  return handlers{
      [me](const import_image& request) { return begin(me, plan_import(me, request)); },
      [me](const publish_image& request) { return begin(me, plan_publishing(me, request)); },
      [me](const delete_image& request) { return begin(me, plan_delete(me->with, request)); },
      [me](const update_image& request) { return begin(me, plan_update(me->with, request)); },
      [me](const change_alias& request) { return begin(me, plan_alias(me->with, request)); },
      [me](const copy_image& request) {
        return after_answer(me, question_of(request), [me, request] { return plan_copy(me->with, request); });
      },
      [me](const refresh_image& request) -> answers<operation_record> {
        auto question = question_of(me->with.db.read(), request);
        if (!question) return question.error();
        return after_answer(me, *question,
                            [me, request, question] { return plan_refresh(me->with, request, question->place); });
      },
      [me](const send_image& request) { return begin_sending(me, request); },
      [me](const find_remote_image& request) { return me->remote.find(request); },
      [me](const create_volume& request) { return begin(me, me->isos.plan(request)); },
      [me](const list_remote_images& request) { return me->catalogs.list(request); },
      [me](const step_act& act) {
        return in_turn(me->self, me->with, act, [me, act](const auto& promise) {
          if (act.kind() == "image.fetch") return me->remote.fetch(act, promise);
          if (act.kind() == "volume.download") return me->isos.fetch(act, promise);
          act.kind() == "image.store" ? store_upload(me, act, promise) : forget_files(me, act, promise);
        });
      },
      [me](const step_undo& undo) -> answers<void> {
        if (undo.kind() == "image.fetch") return {};     // the image stays for the next who wants it
        if (undo.kind() == "volume.download") return {}; // its file has no name
        return in_turn(me->self, me->with, undo,
                       [me, operation = undo.operation()](const auto& promise) { take_back(me, operation, promise); });
      },
      [me](const step_interrupt& stop) {
        me->remote.interrupt(stop.operation());
        me->isos.interrupt(stop.operation());
        if (auto at = me->reading.find(stop.operation()); at != me->reading.end()) at->second->cancel();
      },
      [me](const operation_ended& over) {
        me->storing.erase(over.id());
        if (auto at = me->reading.find(over.id()); at != me->reading.end()) at->second->cancel(); // it was cancelled
      },
      [](const resume& back) { back.run(); },
  };
}

} // namespace troupe
