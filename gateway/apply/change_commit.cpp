#include "gateway/apply/change_commit.hpp"

#include "actors/instances/plans/instance_create.hpp"
#include "actors/instances/plans/instance_trash.hpp"
#include "actors/operations/admission.hpp"
#include "actors/projects/instance_admission.hpp"
#include "actors/records/architecture.hpp"
#include "actors/resources/planner.hpp"
#include "actors/storage/volumes.hpp"
#include "actors/store/references.hpp"
#include "actors/trash/trash.hpp"
#include "messages/architecture_table.hpp"
#include "messages/json_plan.hpp"
#include "messages/json_read.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

using planned_saga = outcome<std::shared_ptr<saga>>;

// The body of an update also has the read-only fields of a GET.
nlohmann::json fields_for(capnp::StructSchema schema, const nlohmann::json& body) {
  auto out = nlohmann::json::object();
  for (const auto& field : json_detail::plan_of(schema))
    if (body.contains(field.name)) out[field.name] = body[field.name];
  return out;
}

class change_planner {
public:
  change_planner(const api_session& session, const snapshot& records, const planned_change& change, record_key record)
      : with_{session.with}, records_{records}, change_{change}, record_{std::move(record)},
        head_{std::make_shared<header>(header{session.head.who, change.of.project})} {}

  planned_saga plan() const {
    if (change_.of.type == "instance") return plan_instance();
    if (change_.of.type == "storage_volume") return plan_volume();
    if (change_.of.type == "project" && change_.action == "delete") return plan_project_deletion();
    return plan_kind(*find_resource_kind(change_.of.type));
  }

private:
  template <class Schema>
  outcome<envelope<Schema>> request_of(const nlohmann::json& body) const {
    return envelope<Schema>{TRY(message_from<Schema>(fields_for(capnp::Schema::from<Schema>(), body))), head_};
  }

  restore_from_trash restore() const {
    auto post = message<schema::TrashRestorePost>::make([&](auto out) { out.setName(change_.of.name()); });
    return post.read([&](auto body) { return restore_request(change_.from_trash, body, head_); });
  }

  planned_saga erasure() const {
    auto out = std::make_shared<saga>();
    for (const auto& [where, key] : with_parts(records_, record_)) out->commit.writes.push_back(erase(where, key));
    return out;
  }

  // It may still have cached images, so `check_deletions` validates it. Its default profile frees what that uses.
  planned_saga plan_project_deletion() const {
    auto out = std::make_shared<saga>();
    auto key = in_project(change_.of.name(), "default");
    if (auto profile = load<schema::ProfileSpec>(records_, table::profiles, key))
      out->commit.writes.push_back(put(table::profiles, key, changed(*profile, [](auto spec) {
                                         spec.disownDevices();
                                         spec.disownConfig();
                                       })));
    return out;
  }

  planned_saga plan_kind(const resource_kind& kind) const {
    auto id = resource_id::of_key(kind, record_.second);
    if (change_.action == "delete")
      return plan_resource(with_, records_, {head_, kind, change_verb::REMOVE, {id.names}});
    bool creates = change_.action == "create";
    if (creates) id.names.pop_back();
    capnp::MallocMessageBuilder builder;
    auto body = builder.initRoot<capnp::DynamicStruct>(creates ? hooks_of(kind).post : hooks_of(kind).put);
    TRY(read_json(fields_for(body.getSchema(), change_.body), body));
    return plan_resource(
        with_, records_,
        {head_, kind, creates ? change_verb::CREATE : change_verb::UPDATE, {id.names, body.asReader()}});
  }

  planned_saga plan_volume() const {
    auto pool = std::string{split(record_.second, '/').at(1)}, name = change_.of.name();
    if (!change_.from_trash.empty()) return plan_of(records_, restore_volume{pool, name, restore(), false});
    if (change_.action == "delete") return plan_of(records_, delete_volume{pool, name, head_});
    if (change_.action == "update")
      return plan_of(records_, update_volume{pool, name, "", TRY(request_of<schema::VolumePut>(change_.body))});
    return plan_of(records_, create_volume{pool, TRY(request_of<schema::VolumesPost>(change_.body))});
  }

  planned_saga plan_instance() const {
    if (!change_.from_trash.empty()) return plan_undelete(with_, records_, restore(), 0);
    if (change_.action == "create") return plan_new_instance();
    if (change_.action == "update") return plan_instance_update();
    if (change_.action == "delete") return erasure();
    auto out = std::make_shared<saga>();
    if (change_.action == "stop") out->commit.writes.push_back(put(table::statuses, record_.second, status_record{}));
    return out;
  }

  planned_saga plan_new_instance() const {
    auto body = change_.body;
    if (has_remote_source(change_)) body["source"] = {{"type", "none"}};
    auto request = TRY(request_of<schema::CreateInstance>(body));
    auto out = TRY(preview_create(with_, records_, request));
    auto wanted = request.body.read([](auto post) { return text(post.getArchitecture()); });
    auto got = spec_record::from_bytes(*out->commit.writes.front().value).read([](auto s) {
      return text(s.getArchitecture());
    });
    if (wanted.empty() || canonical_architecture(wanted) == got) return out;
    return fail(fault::invalid, "Its architecture would be " + got + ", which is that of its source");
  }

  planned_saga plan_instance_update() const {
    auto spec = load<schema::InstanceSpec>(records_, record_.first, record_.second);
    if (!spec) return fail(fault::not_found, "Instance not found");
    auto draft = TRY(request_of<schema::UpdateInstance>(change_.body)).body.read([&](auto body) {
      return instance_draft{change_.of.project,
                            change_.of.name(),
                            spec->read([](auto s) { return s.getType(); }),
                            to_vector(body.getProfiles()),
                            to_map(body.getConfig()),
                            to_map(body.getDevices()),
                            record_.second};
    });
    auto it = admit(records_, head_->who, std::move(draft));
    if (!it) return tl::unexpected{it.error()};
    if (it->root("pool") != spec->read([](auto s) { return text(s.getPool()); }))
      return fail(fault::unsupported, "Its root disk would be in another pool; move the instance first");
    auto out = std::make_shared<saga>();
    it->bind(*out);
    out->commit.writes.push_back(
        put(record_.first, record_.second, changed(*spec, [&](auto s) { it->write(s, it->wanted().config); })));
    return out;
  }

  const services& with_;
  const snapshot& records_;
  const planned_change& change_;
  const record_key record_;
  const std::shared_ptr<const header> head_;
};

} // namespace

bool has_remote_source(const planned_change& change) {
  auto source = change.body.find("source");
  return source != change.body.end() && source->contains("server") && (*source)["server"] != nlohmann::json("");
}

outcome<batch> commit_of_change(const api_session& session, const snapshot& records, const planned_change& change) {
  auto found = record_on_path(records, change.of.project, change.of.path);
  if (!found) return fail(fault::invalid, "Its name is not valid");
  auto plan = TRY(change_planner(session, records, change, found->record).plan());
  auto whole = TRY(admission{plan->admit}.judge(records, plan->commit));
  TRY(check_references(records, whole));
  return whole;
}

} // namespace troupe
