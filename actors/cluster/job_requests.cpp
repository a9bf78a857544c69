#include "actors/cluster/job_requests.hpp"

#include "actors/cluster/application_update.hpp"
#include "actors/cluster/evacuation.hpp"
#include "actors/cluster/follower.hpp"
#include "actors/cluster/healing.hpp"
#include "actors/cluster/instance_move.hpp"
#include "actors/cluster/member_change.hpp"
#include "actors/cluster/membership.hpp"
#include "actors/cluster/placement.hpp"
#include "actors/cluster/rebalancing.hpp"
#include "actors/instances/plans/instance_plans.hpp"
#include "actors/instances/plans/instance_relocation.hpp"
#include "actors/instances/plans/migrating_disks.hpp"
#include "actors/operations/helper_steps.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/records/leases.hpp"
#include "actors/records/location.hpp"
#include "actors/records/names.hpp"
#include "messages/json_text.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

#include <nlohmann/json.hpp>

namespace troupe {
namespace {

begin_live instance_job(const std::shared_ptr<const header>& head, const std::string& name, schema::InstanceType type,
                        std::string kind, std::string description) {
  return {.kind = std::move(kind),
          .description = std::move(description),
          .entity = "instance/" + in_project(head->project, name),
          .head = head,
          .resources = resources_of(type, head->project, name)};
}

/// What is asked beside another member; empty: nothing.
nlohmann::json other_changes(schema::InstanceSpec::Reader is, schema::RenameInstance::Reader post) {
  auto out = nlohmann::json::object();
  auto note = [&](const char* field, capnp::Text::Reader wanted, capnp::Text::Reader now) {
    if (wanted.size() > 0 && wanted != now) out[field] = text(wanted);
  };
  note("pool", post.getPool(), is.getPool());
  note("project", post.getProject(), is.getProject());
  if (!out.empty()) out.update({{"migration", true}, {"name", text(is.getName())}});
  note("name", post.getName(), is.getName());
  return out;
}

outcome<member_facts> check_move(const snapshot& records, const move_to_member& request,
                                 schema::InstanceSpec::Reader is, schema::RenameInstance::Reader post) {
  if (has_overrides(post) || post.getOverrideSnapshotProfiles())
    return fail(fault::unsupported,
                "A move to another member cannot change config, devices or profiles; do that before or after it");
  if (post.getInstanceOnly() || post.getContainerOnly())
    return fail(fault::unsupported,
                "An instance cannot move to another member without its snapshots; omit --instance-only");
  if (is_running_here(records, in_project(view(is.getProject()), request.name))) {
    if (!other_changes(is, post).empty())
      return fail(fault::wrong_state, "Cannot change the name, pool or project of a running instance; stop it first");
    if (post.getLive()) TRY(disks_for_member(records, is));
  }
  auto wish = wish_of(records, is);
  wish.target = request.target;
  wish.model.moves_live = post.getLive() && is_running_here(records, in_project(view(is.getProject()), request.name));
  if (post.getProject().size() > 0)
    if (auto good = check_may_target(records, request.request.head->who, text(post.getProject())); !good)
      return tl::unexpected{good.error()};
  return check_may_depart(records, is)
      .and_then([&] { return placer{records}.place(request.request.head->who, wish); })
      .and_then(&placement_result::chosen);
}

// ---- copies

/// The copy has been created, or never will be.
outcome<void> move_copy(job_context& job, const move_record& move, const outcome<void>& created) {
  auto key = move_key(move);
  auto copy = created ? own_instance(job.records(), key.substr(move_prefix.size())) : std::nullopt;
  auto next = changed(move, [&](schema::InstanceMove::Builder m) {
    m.setInstance(copy ? copy->read([](auto s) { return s.getId(); }) : 0);
    m.setPhase(move_phase::TRANSFERRING);
  });
  batch change{{{table::counters, key, std::string{move.bytes()}}}, {put(table::counters, key, next)}};
  TRY(job.commit(change));
  auto moved = advance_move(job, next);
  return created ? moved : created;
}

// Another request may have created an instance of that name meanwhile.
outcome<void> check_copy_created(const job_context& job) {
  for (auto& child : children_of_job(job))
    if (member_in_id(id_of(child)) == job.self()) return outcome_of(child);
  return fail(fault::cancelled, "The daemon was restarted before the copy began");
}

// ---- after a restart

/// Without a record: it has ended, or had not begun.
outcome<void> check_arrived(const snapshot& records, const std::string& key, const nlohmann::json& metadata) {
  auto spec = metadata.contains("instance_id")
                  ? instance_with_id(records, std::stoull(metadata.value("instance_id", "0")), key)
                  : load<schema::InstanceSpec>(records, table::instances, key);
  if (!spec) return fail(fault::cancelled, "The daemon was restarted, and the instance does not exist");
  auto location = shown_location(records, location_in(table::instances, spec->bytes()));
  if (location == metadata.value("target", "")) return {};
  return fail(fault::cancelled, "The daemon was restarted, and the instance is on cluster member \"" + location + '"');
}

outcome<void> resume_one_move(job_context& job, const move_record& move) {
  if (move.read([](auto m) { return m.getPhase(); }) != move_phase::COPYING) return resume_move(job, move, true);
  return move_copy(job, move, check_copy_created(job));
}

// Its failed moves are tried again by the new plan.
outcome<void> resume_evacuation(job_context& job, const std::vector<move_record>& moves, const std::string& mode) {
  std::vector<resource_task> tasks;
  tasks.reserve(moves.size());
  for (auto& move : moves)
    tasks.push_back({move_key(move).substr(move_prefix.size()), [&] { return resume_move(job, move, true); }});
  auto resumed = job.step({"resume", "Complete the interrupted moves"}, [&] {
    return run_tasks(job, "instances", tasks, 1, "Some instances could not be migrated or started");
  });
  auto done = evacuate_member(job, mode);
  auto self = find_member(job.records(), job.self());
  return self && self->state == member_state::EVACUATED ? resumed : done;
}

} // namespace

outcome<job_request> plan_job(services& with, caf::event_based_actor* self, const move_to_member& request) {
  auto records = with.db.read();
  auto& head = request.request.head;
  auto key = in_project(head->project, request.name);
  auto spec = own_instance(records, key);
  if (!spec) return fail(fault::not_found, "Instance not found");
  if (find_move(records, key)) return fail(fault::busy, "The instance is already being moved");
  return spec->read([&](schema::InstanceSpec::Reader is) {
    return request.request.body.read([&](schema::RenameInstance::Reader post) -> outcome<job_request> {
      auto to = TRY(check_move(records, request, is, post));
      auto rest = other_changes(is, post);
      const instance_facts stopped{{with, head->project, request.name, is.getType()}, self};
      if (!rest.empty()) TRY(check_rename(stopped, request.request, to.id));
      auto move = changed(new_move(records, is, to.id, post.getLive()), [&](schema::InstanceMove::Builder m) {
        if (rest.empty()) return;
        m.setChanges(dump_json(rest));
        fill(m.initCaller(), head->who);
      });
      auto [live, restarts] = move.read([](auto m) { return std::pair{m.getLive(), m.getStarts()}; });
      auto action = live ? planned_move::action::live_migrate : planned_move::action::migrate;
      job_request out{instance_job(head, request.name, is.getType(), "instance.relocate", "Migrating instance"),
                      {{*spec, key, action, "", {to}, restarts}},
                      [move](job_context& job) { return run_move(job, move); }};
      out.operation.metadata =
          dump_json(nlohmann::json{{"target", to.name}, {"instance_id", std::to_string(is.getId())}});
      return out;
    });
  });
}

outcome<job_request> plan_job(services& with, const copy_to_member& request) {
  auto records = with.db.read();
  auto& head = request.request.head;
  if (head->plan) return fail(fault::unsupported, "A copy to another cluster member cannot be planned");
  auto [given, starts, type] = request.request.body.read([](auto post) {
    return std::tuple{text(post.getName()), post.getStart(), post.getType()};
  });
  auto name = given.empty() ? random_instance_name() : given;
  TRY(check_instance_name(name));
  auto body = changed(request.request.body, [&](schema::CreateInstance::Builder post) {
    post.setName(name);
    post.setStart(false);
    post.getSource().setRefresh(false); // it is a new one, which may be deleted again
  });
  auto move = move_record::make([&, starts = starts](schema::InstanceMove::Builder m) {
    m.setProject(head->project);
    m.setName(name);
    m.setFrom(own_member(records));
    m.setTo(request.to);
    m.setStarts(starts);
    m.setIsCopy(true);
  });
  auto run = [body, move, head](job_context& job) -> outcome<void> {
    auto recorded = TRY(record_move(job, move));
    envelope<schema::CreateInstance> create{body, job.head_as(head->who, head->project)};
    auto created =
        job.step({"copy", "Copy the instance"}, [&] { return job.run(role::instances, create, on_cancel::cancel); });
    return move_copy(job, recorded, created);
  };
  job_request out{instance_job(head, name, type, "instance.copy", "Creating instance"), {}, run};
  out.operation.metadata =
      dump_json(nlohmann::json{{"target", shown_location(records, location_of_member(request.to))}});
  return out;
}

outcome<job_request> plan_job(services& with, const envelope<schema::ClusterMemberStatePost>& request) {
  auto [action, mode] = request.body.read([](auto post) {
    return std::pair{text(post.getAction()), text(post.getMode())};
  });
  bool restores = action == "restore";
  if (!restores && action != "evacuate") return fail(fault::invalid, "The action must be evacuate or restore");
  if (!mode.empty() && !has_word(restores ? "skip" : "auto stop migrate live-migrate", mode))
    return fail(fault::invalid, restores ? "The mode of a restore must be skip, or empty"
                                         : "The mode must be auto, stop, migrate or live-migrate");
  auto records = with.db.read();
  TRY(plan_own_state(records, {}, restores ? member_state::RESTORING : member_state::EVACUATING));
  job_request out{
      {.kind = "cluster." + action,
       .description = restores ? "Restoring cluster member" : "Evacuating cluster member",
       .entity = "cluster-member/" + own_name(records, {}),
       .head = request.head,
       .metadata = dump_json(nlohmann::json{{"mode", mode}})},
      {},
      [restores, mode = mode](job_context& job) { return (restores ? restore_member : evacuate_member)(job, mode); }};
  if ((request.head->plan || !request.head->demands.plan.empty()) && mode != "skip")
    out.plan = restores ? plan_return(records) : plan_evacuation(records, own_member(records), mode);
  return out;
}

outcome<job_request> plan_job(services& with, const heal_member& request) {
  auto records = with.db.read();
  bool rescue = request.why == heal_member::cause::removal, is_asked = request.why != heal_member::cause::lease_expired;
  if (is_asked) TRY(plan_revocation(records, *request.head, request.lost));
  if (request.why == heal_member::cause::operator_asks && !request.head->plan)
    TRY(check_lease_has_ended(records, request.lost));
  auto name = shown_location(records, location_of_member(request.lost));
  auto plan = plan_failover(records, {request.lost}, rescue);
  if (plan.empty() && plan_volume_failover(records, request.lost, rescue).empty())
    return fail(fault::precondition,
                "Cluster member \"" + name + "\" has no instance on a shared pool that can fail over");
  auto run = [request, rescue, is_asked](job_context& job) -> outcome<void> {
    if (is_asked) TRY(job.commit_planned([&](auto& now) { return plan_revocation(now, *request.head, request.lost); }));
    return heal_instances(job, request.lost, rescue);
  };
  return job_request{{.kind = "cluster.heal",
                      .description = "Healing cluster member",
                      .entity = "cluster-member/" + name,
                      .head = request.head,
                      .metadata = dump_json(nlohmann::json{{"member_id", request.lost}, {"stopped", rescue}})},
                     std::move(plan),
                     run};
}

outcome<void> catch_up_with_cluster(job_context& job) {
  constexpr std::chrono::minutes patience{2};
  return job.step(catch_up_step, [&]() -> outcome<void> {
    awaited<outcome<void>> done;
    ask<void>(job.actor(), job.with.find(role::follower), catch_up{}, done);
    TRY(job.await_records(patience, [&] { return done.is_ready(); }));
    auto self = known_peer(job.with, job.self());
    if (!self) return fail(fault::cancelled, "The server has left its cluster");
    if (!done.is_ready())
      return fail(fault::unavailable, "The cluster has not reached this server at " + self->address +
                                          ". It joins as soon as that works; to cancel, run \"troupe cluster remove "
                                          "--force " +
                                          self->name + "\" on a member");
    return done.get().map_error([](const error& why) {
      return error{why.code, "The server has joined, but lacks " + why.message};
    });
  });
}

outcome<void> resume_job(job_context& job) {
  auto [kind, entity, metadata] = job.operation().read([](schema::Operation::Reader op) {
    return std::tuple{text(op.getKind()), text(op.getEntity()), try_parse_json(view(op.getMetadata()))};
  });
  if (kind == application_update_kind) return resume_application_update(job);
  bool is_member = is_clustered(job.records());
  if (kind == "cluster.found" || kind == "cluster.join") {
    if (!is_member) return job_interrupted(); // the token came with the request
    for (auto& done : {listen_step, enter_step}) job.skip(done);
    return catch_up_with_cluster(job);
  }
  if (!is_member) return fail(fault::cancelled, "The server has left its cluster");
  if (kind == "volume.copy") return check_copy_created(job);
  if (kind == "cluster.restore-backup") return job_interrupted(); // the backup came with the request
  if (kind == "cluster.rebalance") return resume_rebalancing(job);
  if (!metadata.is_object() ||
      !(metadata.contains("target") || metadata.contains("mode") || metadata.contains("member_id")))
    return fail(fault::cancelled, "The daemon was upgraded during the operation; repeat it");
  auto moves = all_moves(job.records());
  std::erase_if(moves,
                [&](auto& move) { return move.read([&](auto m) { return view(m.getOperation()) != job.id(); }); });
  if (kind == "cluster.evacuate") return resume_evacuation(job, moves, metadata.value("mode", ""));
  if (kind == "cluster.restore") {
    auto self = find_member(job.records(), job.self());
    return self && self->state == member_state::ACTIVE ? outcome<void>{}
                                                       : restore_member(job, metadata.value("mode", ""));
  }
  if (kind == "cluster.heal") {
    auto lost = metadata.value("member_id", member_id{});
    if (!is_revoked(find_lease(job.records(), lost)))
      return fail(fault::cancelled, "The daemon was restarted, and the member's lease is not revoked");
    return heal_instances(job, lost, metadata.value("stopped", false));
  }
  if (!moves.empty()) return resume_one_move(job, moves.front());
  return check_arrived(job.records(), entity.substr(entity.find('/') + 1), metadata);
}

} // namespace troupe
