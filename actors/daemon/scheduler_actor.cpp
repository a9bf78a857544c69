#include "actors/daemon/project_warnings.hpp"
#include "actors/daemon/scheduler.hpp"
#include "actors/operations/operations.hpp"

#include "actors/config/schedule.hpp"
#include "actors/daemon/image_upkeep.hpp"
#include "actors/events/subscription.hpp"
#include "actors/instances/plans/instance_backup.hpp"
#include "actors/instances/plans/instance_snapshot.hpp"
#include "actors/instances/plans/retention.hpp"
#include "actors/messaging/ask.hpp"
#include "actors/messaging/warnings.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/records/location.hpp"
#include "actors/records/mention_index.hpp"
#include "actors/records/project_homes.hpp"
#include "actors/records/records.hpp"
#include "actors/storage/volume_backup.hpp"
#include "actors/storage/volume_snapshots.hpp"
#include "messages/far_time.hpp"
#include "messages/time.hpp"

#include <algorithm>
#include <caf/event_based_actor.hpp>
#include <set>

namespace troupe {

struct agenda_due { // INTERNAL: the first entry may be due; an older alarm is out of date
  uint64_t alarm = 0;
};
struct agenda_changed { // INTERNAL: what a delivery is about
  enum class what : uint8_t { nothing, instance, started, taken, profile, project, images, all };
  uint64_t reader = 0;
  what concerns = what::nothing;
  // "PROJECT/NAME" of an instance or a profile, a volume's "PROJECT/POOL/NAME", an image's "//PROJECT/FINGERPRINT", or
  // the prefix of the keys in a project
  std::string instance = {};
};
struct warnings_due {}; // INTERNAL: a change may have resolved the warning of a project
struct agenda_lost {    // INTERNAL: the events ended
  uint64_t reader = 0;
};

namespace {

constexpr uint32_t credits = 256;
constexpr auto retry_pause = std::chrono::seconds{1}, warnings_pause = std::chrono::seconds{1};
constexpr int64_t sleep_most = 3600; // the clock may be set
constexpr int64_t retry_seconds = 60, retry_image_seconds = 3600;

struct agenda {
  services& with;
  caf::event_based_actor* self;
  std::map<std::string, int64_t> moments;           // by instance or volume; seconds since the epoch
  std::set<std::pair<int64_t, std::string>> sorted; // the same
  uint64_t alarm = 0, reader = 0;
  subscription_ptr events;
  std::map<std::string, int64_t> tried; // images: before that moment nothing is tried again
  project_warnings warnings{with};
  bool are_warnings_due = false;
};
using agenda_ptr = std::shared_ptr<agenda>;

schedule schedule_of(const snapshot& records, schema::InstanceSpec::Reader spec) {
  return schedule::parse(get(expand(records, spec).config, "snapshots.schedule")).value_or(schedule{});
}

// Ends of what is kept of it; 0: none.
std::vector<int64_t> ends_of(const snapshot& records, schema::InstanceSpec::Reader spec) {
  std::vector<int64_t> out;
  for (auto& taken : snapshots_of(records, view(spec.getProject()), view(spec.getName())))
    out.push_back(taken.read([](auto s) { return s.getExpiresAt(); }));
  for (auto& backup : backups_of(records, view(spec.getProject()), view(spec.getName())))
    out.push_back(backup.read([](auto b) { return b.getExpiresAt(); }));
  return out;
}

std::vector<int64_t> ends_of(const snapshot& records, const volume_place& of) {
  std::vector<int64_t> out;
  for (auto& taken : snapshots_of(records, of)) out.push_back(taken.read([](auto s) { return s.getExpiresAt(); }));
  for (auto& backup : backups_of(records, of)) out.push_back(backup.read([](auto b) { return b.getExpiresAt(); }));
  return out;
}

std::optional<int64_t> earliest(std::optional<int64_t> first, const std::vector<int64_t>& ends) {
  for (auto expires : ends) {
    if (expires <= 0) continue;
    auto when = seconds_of_time(expires - 1) + 1; // rounded up
    if (!first || when < *first) first = when;
  }
  return first;
}

// When something is to be done for it next.
std::optional<int64_t> next_moment(const snapshot& records, schema::InstanceSpec::Reader spec) {
  return earliest(schedule_of(records, spec).next_after(now_seconds()), ends_of(records, spec));
}

// No name begins so.
bool is_image(std::string_view key) { return key.starts_with("//"); }
std::string image_key(std::string_view project, std::string_view fingerprint) {
  return "//" + in_project(project, fingerprint);
}
std::pair<std::string, std::string> image_of(std::string_view key) {
  auto slash = key.find('/', 2);
  return {std::string{key.substr(2, slash - 2)}, std::string{key.substr(slash + 1)}};
}

// Names hold no slash: a volume has one more.
bool is_volume(std::string_view key) { return std::count(key.begin(), key.end(), '/') == 2; }

schedule schedule_of(const volume_record& volume) {
  auto config = volume.read([](auto v) { return to_map(v.getConfig()); });
  return schedule::parse(get(config, "snapshots.schedule")).value_or(schedule{});
}

std::optional<int64_t> next_moment(const snapshot& records, const volume_record& volume) {
  return earliest(schedule_of(volume).next_after(now_seconds()), ends_of(records, place_of(volume)));
}

void set_alarm(const agenda_ptr& me) {
  ++me->alarm;
  if (me->sorted.empty()) return;
  auto wait = std::clamp<int64_t>(me->sorted.begin()->first - now_seconds(), 0, sleep_most);
  send_later(me->self, std::chrono::seconds{wait}, agenda_due{me->alarm});
}

void note(const agenda_ptr& me, const std::string& instance, std::optional<int64_t> when) {
  if (auto at = me->moments.find(instance); at != me->moments.end()) {
    me->sorted.erase({at->second, instance});
    me->moments.erase(at);
  }
  if (!when) return;
  me->moments.emplace(instance, *when);
  me->sorted.emplace(*when, instance);
}

void note_at_least(const agenda_ptr& me, const std::string& instance, int64_t when) {
  auto at = me->moments.find(instance);
  if (at != me->moments.end() && at->second <= when) return;
  note(me, instance, when);
  set_alarm(me);
}

void look_at(const agenda_ptr& me, const snapshot& records, const std::string& instance) {
  if (is_image(instance)) {
    auto [project, fingerprint] = image_of(instance);
    auto when = next_moment_of_image(records, project, fingerprint);
    auto tried = me->tried.find(instance);
    if (tried != me->tried.end() && when && *when < tried->second)
      when = tried->second;
    else if (tried != me->tried.end())
      me->tried.erase(tried);
    return note(me, instance, when);
  }
  if (is_volume(instance)) {
    auto volume = own_volume(records, instance);
    return note(me, instance, volume ? next_moment(records, *volume) : std::nullopt);
  }
  auto spec = own_instance(records, instance);
  note(me, instance, spec ? spec->read([&](auto s) { return next_moment(records, s); }) : std::nullopt);
}

void look_at_images(const agenda_ptr& me, const snapshot& records, std::string_view prefix) {
  for (const auto& key : keys_of(records, table::images, prefix)) look_at(me, records, "//" + key);
}

void look_at_instances(const agenda_ptr& me, const snapshot& records, std::string_view prefix) {
  each_own_instance(records, prefix, [&](auto& key, auto spec) { note(me, key, next_moment(records, spec)); });
}

// `profile` names the project of the request, which may inherit its profiles.
void look_at_users(const agenda_ptr& me, const snapshot& records, std::string_view profile) {
  auto slash = profile.find('/');
  if (!records.get(table::projects, profile.substr(0, slash))) return; // deleted since, and so empty
  auto visit = [&](std::string_view key, std::string_view) {
    look_at(me, records, std::string{key});
    return true;
  };
  scan_profile_users(records, home_of(records, profile.substr(0, slash), feature::profiles), profile.substr(slash + 1),
                     "", visit);
}

void look_at_all(const agenda_ptr& me) {
  auto records = me->with.db.read();
  me->moments.clear();
  me->sorted.clear();
  look_at_instances(me, records, "");
  each_own_volume(records, "", [&](auto& key, auto& volume) { note(me, key, next_moment(records, volume)); });
  look_at_images(me, records, "");
  me->warnings.check_all();
}

// ---- what is done

constexpr warning_kind snapshot_refused{"Scheduled snapshot was refused", schema::Warning::Severity::MODERATE};

void report_snapshot(const agenda_ptr& me, const std::string& project, const std::string& url,
                     const outcome<operation_record>& begun) {
  if (!begun) return raise_warning(me->with, snapshot_refused, project, url, begun.error().message);
  auto report = [me, project, url](const outcome<operation_record>& ended) {
    auto why = ended ? ended->read([](auto op) { return text(op.getError().getMessage()); }) : ended.error().message;
    why.empty() ? resolve_warning(me->with, snapshot_refused, project, url)
                : raise_warning(me->with, snapshot_refused, project, url, why);
  };
  ask<operation_record>(me->self, me->with.find(role::operations), await_operation{id_of(*begun)}, report);
}

void request(const agenda_ptr& me, const std::string& instance, is_envelope auto what, bool takes_snapshot = false) {
  auto slash = instance.find('/');
  to_instance to{instance.substr(0, slash), instance.substr(slash + 1)};
  ask<operation_record>(me->self, me->with.find(role::instances), letter_to_instance{to, std::move(what)},
                        [me, instance, to, takes_snapshot](const outcome<operation_record>& begun) {
                          if (takes_snapshot)
                            report_snapshot(me, to.project, url_of_in("instances", to.project, to.name), begun);
                          if (begun) return;
                          log().warn("Snapshots and backups of {}: {}", instance, begun.error().message);
                          // What has expired is tried again.
                          note_at_least(me, instance, now_seconds() + retry_seconds);
                        });
}

void take_one(const agenda_ptr& me, schema::InstanceSpec::Reader spec) {
  envelope<schema::SnapshotsPost> post{message<schema::SnapshotsPost>::make([](auto p) { p.setScheduled(true); }),
                                       head_in(view(spec.getProject()))};
  request(me, in_project(view(spec.getProject()), view(spec.getName())), std::move(post), true);
}

void remove_expired(const agenda_ptr& me, const snapshot& records, schema::InstanceSpec::Reader spec) {
  for (auto& taken : snapshots_of(records, view(spec.getProject()), view(spec.getName()))) {
    auto [name, expires] = taken.read([](auto s) { return std::pair{text(s.getName()), s.getExpiresAt()}; });
    if (expires <= 0 || expires > now_ns()) continue;
    change_snapshot gone{mail::Edit::REMOVE, head_in(view(spec.getProject())), name, "", "", expires};
    request(me, in_project(view(spec.getProject()), view(spec.getName())), std::move(gone));
  }
  for (auto& backup : backups_of(records, view(spec.getProject()), view(spec.getName()))) {
    auto [name, expires] = backup.read([](auto b) { return std::pair{text(b.getName()), b.getExpiresAt()}; });
    if (expires <= 0 || expires > now_ns()) continue;
    change_backup gone{mail::Edit::REMOVE, head_in(view(spec.getProject())), name, ""};
    request(me, in_project(view(spec.getProject()), view(spec.getName())), std::move(gone));
  }
}

// What the tiers keep changes with each snapshot that is taken.
void prune(const agenda_ptr& me, const snapshot& records, schema::InstanceSpec::Reader spec) {
  auto tiers = retention_of(expand(records, spec).config);
  if (!tiers.any()) return;
  auto all = retain(snapshots_of(records, view(spec.getProject()), view(spec.getName())), tiers);
  if (std::any_of(all.begin(), all.end(), [](auto& each) { return each.kept_by.empty(); }))
    request(me, in_project(view(spec.getProject()), view(spec.getName())),
            prune_snapshots{head_in(view(spec.getProject()))});
}

bool is_wanted(const snapshot& records, schema::InstanceSpec::Reader spec) {
  if (is_true(get(expand(records, spec).config, "snapshots.schedule.stopped"))) return true;
  auto key = in_project(view(spec.getProject()), view(spec.getName()));
  auto status = load<schema::InstanceStatus>(records, table::statuses, key).value_or(status_record{});
  return status.read([](auto s) { return s.getState(); }) != instance_state::STOPPED;
}

template <class Request>
void request_of_volume(const agenda_ptr& me, const volume_place& of, Request what) {
  auto begun = [me, of, key = of.key()](const outcome<operation_record>& record) {
    if (std::is_same_v<Request, snapshot_volume>) report_snapshot(me, of.project, of.url(), record);
    if (record) return;
    log().warn("Snapshots and backups of the volume {}: {}", key, record.error().message);
    note_at_least(me, key, now_seconds() + retry_seconds);
  };
  ask<operation_record>(me->self, me->with.find(role::pools), std::move(what), begun);
}

void serve_volume(const agenda_ptr& me, const snapshot& records, const volume_record& volume, int64_t moment) {
  auto of = place_of(volume);
  for (auto& taken : snapshots_of(records, of)) {
    auto [name, expires] = taken.read([](auto s) { return std::pair{text(s.getName()), s.getExpiresAt()}; });
    if (expires <= 0 || expires > now_ns()) continue;
    change_volume_snapshot gone{change_volume_snapshot::verb::remove, of.pool, of.name, name};
    gone.head = head_in(of.project);
    gone.expires_at = expires;
    request_of_volume(me, of, std::move(gone));
  }
  for (auto& backup : backups_of(records, of)) {
    auto [name, expires] = backup.read([](auto b) { return std::pair{text(b.getName()), b.getExpiresAt()}; });
    if (expires <= 0 || expires > now_ns()) continue;
    request_of_volume(
        me, of,
        change_volume_backup{change_volume_backup::verb::remove, of.pool, of.name, name, "", head_in(of.project)});
  }
  if (schedule_of(volume).next_after(moment - 1) != moment) return;
  auto post = message<schema::VolumeSnapshotsPost>::make([](auto) {});
  request_of_volume(me, of, snapshot_volume{of.pool, of.name, {post, head_in(of.project)}});
}

// It was used since, or its server has answered somebody else: then nothing is due yet. What fails is tried again.
void serve_image(const agenda_ptr& me, const snapshot& records, const std::string& image) {
  auto [project, fingerprint] = image_of(image);
  auto due = due_for_image(records, project, fingerprint);
  if (due.is_empty()) return look_at(me, records, image);
  auto again = now_seconds() + retry_image_seconds;
  me->tried.insert_or_assign(image, again); // a server that is down is not asked anew with every change of a profile
  note(me, image, again);
  ask<operation_record>(me->self, me->with.find(role::images), std::move(due),
                        [name = fingerprint](const outcome<operation_record>& begun) {
                          if (!begun) log().warn("Image {}: {}", name, begun.error().message);
                        });
}

void serve(const agenda_ptr& me, const snapshot& records, const std::string& instance, int64_t moment) {
  if (is_volume(instance)) {
    if (auto volume = own_volume(records, instance)) serve_volume(me, records, *volume, moment);
    return;
  }
  auto spec = own_instance(records, instance);
  if (!spec) return;
  spec->read([&](schema::InstanceSpec::Reader s) {
    remove_expired(me, records, s);
    bool scheduled = schedule_of(records, s).next_after(moment - 1) == moment;
    if (scheduled && is_wanted(records, s)) take_one(me, s);
  });
}

void serve_due(const agenda_ptr& me) {
  auto records = me->with.db.read();
  while (!me->sorted.empty() && me->sorted.begin()->first <= now_seconds()) {
    auto [moment, instance] = *me->sorted.begin();
    note(me, instance, std::nullopt);
    if (is_image(instance)) {
      serve_image(me, records, instance);
      continue;
    }
    serve(me, records, instance, moment);
    if (is_volume(instance)) {
      auto volume = own_volume(records, instance);
      if (volume) note(me, instance, schedule_of(*volume).next_after(now_seconds()));
      continue;
    }
    auto spec = own_instance(records, instance);
    // What has expired goes with its event; until then it is no reason to come back.
    if (spec) note(me, instance, spec->read([&](auto s) { return schedule_of(records, s).next_after(now_seconds()); }));
  }
  set_alarm(me);
}

// ---- what changes it

// An event's entity is POOL/custom/NAME.
std::string volume_key(schema::Event::Reader event) {
  auto entity = view(event.getEntity());
  auto first = entity.find('/'), last = entity.rfind('/');
  return in_project(view(event.getProject()), entity.substr(0, first)) + std::string{entity.substr(last)};
}

agenda_changed change_by(uint64_t reader, schema::Event::Reader event) {
  using concerns = agenda_changed::what;
  auto kind = view(event.getKind()), action = view(event.getAction());
  auto key = in_project(view(event.getProject()), view(event.getEntity()));
  if (kind == "storage-volume") return {reader, concerns::instance, volume_key(event)};
  if (kind == "image")
    return {reader, concerns::instance, image_key(view(event.getProject()), view(event.getEntity()))};
  if (kind == "profile") return {reader, concerns::profile, key};
  // A new project can inherit instances that an older release has left behind.
  if (kind == "project")
    return {reader, action == "project-updated" ? concerns::images : concerns::project,
            in_project(view(event.getEntity()), "")};
  if (kind != "instance") return {reader, action == "config-updated" ? concerns::images : concerns::all};
  // These are frequent and change no record, and a new look would read all snapshots of the instance.
  if (action == "instance-exec" || action.starts_with("instance-file-")) return {reader};
  if (action == "instance-started" || action == "instance-restarted") return {reader, concerns::started, key};
  return {reader, action == "instance-snapshot-created" ? concerns::taken : concerns::instance, key};
}

void subscribe(const agenda_ptr& me) {
  open_subscription wanted;
  wanted.filter.subjects = {"*.instance.>", "*.profile.>", "*.storage-volume.>",
                            "*.image.>",    "*.project.>", "*.server.>"};
  wanted.filter.types = {"lifecycle"};
  auto self = me->self->address();
  auto tell = [self](auto what) {
    if (auto to = caf::actor_cast<caf::actor>(self)) post(to, std::move(what));
  };
  using concerns = agenda_changed::what;
  wanted.deliver = [tell, reader = ++me->reader](const delivery& what) {
    if (what.what == delivery::kind::gap) return tell(agenda_changed{reader, concerns::all});
    if (what.what != delivery::kind::event) return tell(agenda_changed{reader});
    tell(what.event.read([&](schema::Event::Reader event) { return change_by(reader, event); }));
  };
  wanted.ended = [tell, reader = me->reader](const error&) { tell(agenda_lost{reader}); };
  auto events = me->with.find(role::events);
  auto opened = [me, reader = me->reader](const outcome<subscription_ptr>& made) {
    if (!made) return send_later(me->self, retry_pause, agenda_lost{reader}); // the log starts anew
    me->events = *made;
    me->events->grant(credits);
    look_at_all(me); // what was changed before the subscription began
    set_alarm(me);
  };
  ask<subscription_ptr>(me->self, events, std::move(wanted), opened);
}

template <class Act>
void with_spec(const agenda_ptr& me, const std::string& instance, Act act) {
  auto records = me->with.db.read();
  auto spec = own_instance(records, instance);
  if (spec) spec->read([&](schema::InstanceSpec::Reader s) { act(records, s); });
}

void on_start(const agenda_ptr& me, const std::string& instance) {
  with_spec(me, instance, [&](auto& records, auto spec) {
    if (schedule_of(records, spec).at_startup()) take_one(me, spec);
  });
}

void look_again(const agenda_ptr& me, const agenda_changed& what) {
  using concerns = agenda_changed::what;
  if (what.concerns == concerns::all) return look_at_all(me);
  auto records = me->with.db.read();
  if (what.concerns == concerns::profile) return look_at_users(me, records, what.instance);
  if (what.concerns == concerns::project) return look_at_instances(me, records, what.instance);
  if (what.concerns == concerns::images) return look_at_images(me, records, what.instance);
  look_at(me, records, what.instance);
}

// A check reads whole projects, so a burst of changes causes only one.
void update_warnings(const agenda_ptr& me, const agenda_changed& what) {
  if (what.concerns == agenda_changed::what::images && !what.instance.empty()) // the project's config has changed
    me->warnings.check(what.instance.substr(0, what.instance.find('/')));
  if (me->warnings.has_reported() && !std::exchange(me->are_warnings_due, true))
    send_later(me->self, warnings_pause, warnings_due{});
}

void on_change(const agenda_ptr& me, const agenda_changed& what) {
  if (what.reader != me->reader || !me->events) return;
  me->events->grant(1);
  if (what.concerns == agenda_changed::what::nothing) return;
  if (what.concerns == agenda_changed::what::started) return on_start(me, what.instance);
  serve_due(me); // what is due this second must not be put off to the next time by looking anew
  if (what.concerns == agenda_changed::what::taken)
    with_spec(me, what.instance, [&](auto& records, auto spec) { prune(me, records, spec); });
  look_again(me, what);
  update_warnings(me, what);
  set_alarm(me);
}

} // namespace

std::shared_ptr<const header> head_in(std::string_view project) {
  auto head = std::make_shared<header>();
  head->project = project;
  return head;
}

caf::behavior scheduler(caf::event_based_actor* self, services& with) {
  auto me = std::make_shared<agenda>(agenda{with, self, {}, {}, 0, 0, {}, {}});
  self->attach_functor([me] { me->events.reset(); });
  subscribe(me);
  return handlers{
      [me](const agenda_due& due) {
        if (due.alarm == me->alarm) serve_due(me);
      },
      [me](const agenda_changed& what) { on_change(me, what); },
      [me](const warnings_due&) {
        me->are_warnings_due = false;
        me->warnings.check_reported();
      },
      [me](const agenda_lost& lost) {
        if (lost.reader == me->reader) subscribe(me);
      },
  };
}

} // namespace troupe
