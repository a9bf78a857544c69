#include "actors/resources/planner.hpp"
#include "actors/records/names.hpp"
#include "actors/records/network_records.hpp"
#include "actors/records/versioned_ids.hpp"
#include "actors/resources/hooks.hpp"
#include "messages/json_plan.hpp"

namespace troupe {
namespace {

using dynamic_reader = capnp::DynamicStruct::Reader;
using dynamic_builder = capnp::DynamicStruct::Builder;
using json_detail::field_plan;

struct verb_words {
  const char *saga, *description, *event;
};
constexpr verb_words words_by_verb[] = {{"create", "Creating ", "-created"},
                                        {"update", "Updating ", "-updated"},
                                        {"update", "Updating ", "-updated"},
                                        {"rename", "Renaming ", "-renamed"},
                                        {"delete", "Deleting ", "-deleted"}};

const field_plan* find_field(capnp::StructSchema schema, std::string_view json_name) {
  auto& fields = json_detail::plan_of(schema);
  auto at = std::ranges::find(fields, json_name, &field_plan::name);
  return at == fields.end() ? nullptr : &*at;
}

void set_if_present(dynamic_builder spec, const char* field, const capnp::DynamicValue::Reader& value) {
  KJ_IF_MAYBE (found, spec.getSchema().findFieldByName(field)) spec.set(*found, value);
}

void copy_field(dynamic_reader from, const field_plan& source, dynamic_builder to, const field_plan& target) {
  from.has(source.field) ? to.set(target.field, from.get(source.field)) : to.clear(target.field);
}

std::string bytes_of(dynamic_reader spec) {
  capnp::MallocMessageBuilder compact; // a replaced field leaves its old words in the original
  compact.setRoot(spec);
  return std::string{message<capnp::AnyPointer>::of(compact).bytes()};
}

// A PATCH merges maps by key. An empty value unsets its key.
template <class Entry>
void merge_map(resource_change& change, const field_plan& source, const field_plan& target) {
  auto entries = to_map(change.body.get(source.field).as<capnp::List<Entry>>());
  if (change.is(change_verb::PATCH)) entries.merge(to_map(change.before.get(target.field).as<capnp::List<Entry>>()));
  if constexpr (std::is_same_v<Entry, schema::KeyValue>)
    std::erase_if(entries, [](auto& entry) { return entry.second.empty(); });
  fill(change.after.init(target.field, count(entries)).template as<capnp::List<Entry>>(), entries);
}

void merge_request(resource_change& change) {
  for (auto& source : json_detail::plan_of(change.body.getSchema())) {
    auto* target = find_field(change.after.getSchema(), source.name);
    if (!target || !change.sets(source.name)) continue;
    if (!source.map)
      copy_field(change.body, source, change.after, *target);
    else if (source.field.getType() == capnp::Type::from<capnp::List<schema::Device>>())
      merge_map<schema::Device>(change, source, *target);
    else
      merge_map<schema::KeyValue>(change, source, *target);
  }
}

outcome<void> validate_new_name(const resource_change& change, const resource_hooks& hooks) {
  auto& kind = *change.id.kind;
  auto [where, key] = change.new_id.place();
  if (!change.new_name().empty() && change.records.get(where, key))
    return fail(fault::already_exists, "The " + kind.noun() + " already exists");
  return hooks.validate_name ? hooks.validate_name(change) : check_plain_name(kind.title, change.new_name());
}

outcome<void> validate_request(resource_change& change, const resource_hooks& hooks) {
  merge_request(change);
  if (auto* description = find_field(change.body.getSchema(), "description"))
    TRY(check_text("description", view(change.body.get(description->field).as<capnp::Text>())));
  if (!hooks.keys.empty())
    TRY(check_config({.owner = change.id.kind->noun(), .keys = hooks.keys},
                     to_map(change.after.asReader().get("config").as<capnp::List<schema::KeyValue>>())));
  return hooks.validate ? hooks.validate(change) : outcome<void>{};
}

// The resources below a renamed or deleted one follow it.
void move_descendants(resource_change& change, const resource_kind& parent) {
  auto& commit = change.plan.commit;
  auto from = change.id.key() + '/', to = change.new_id.key() + '/';
  for (auto& child : resource_kinds()) {
    if (child.parent != parent.type) continue;
    auto where = table_of(child);
    for (auto& key : keys_of(change.records, where, from)) {
      commit.conditions.push_back(unchanged(change.records, where, key));
      commit.writes.push_back(erase(where, key));
      if (change.is(change_verb::REMOVE)) continue;
      commit.renames.push_back({where, key, to + key.substr(from.size())});
      commit.writes.push_back({where, commit.renames.back().to, commit.conditions.back().value});
    }
    move_descendants(change, child);
  }
}

void add_writes_of(resource_change& change, const resource_hooks& hooks) {
  auto& commit = change.plan.commit;
  auto [where, key] = change.id.place();
  bool renames = change.is(change_verb::RENAME), removes = change.is(change_verb::REMOVE);
  commit.conditions.push_back(unchanged(change.records, where, key));
  if (renames || removes) move_descendants(change, *change.id.kind);
  if (auto& id = change.request.head->former_id; !id.empty())
    commit.writes.push_back(put_id({where, key}, continued_id(id)));
  if (hooks.per_member && !renames) return;
  if (renames || removes) commit.writes.push_back(erase(where, key));
  if (!removes) commit.writes.push_back({where, change.new_id.key(), change.stored()});
  if (!renames) return;
  commit.conditions.push_back(absent(where, change.new_id.key()));
  commit.renames.push_back({where, key, change.new_id.key()});
}

void describe_saga(resource_change& change, const verb_words& words) {
  auto& kind = *change.id.kind;
  auto head = std::make_shared<header>(*change.request.head);
  if (!kind.in_project()) head->project.clear();
  change.plan.head = std::move(head);
  change.plan.kind = kind.saga.empty() ? std::string{kind.type} + '.' + words.saga : std::string{kind.saga};
  change.plan.description = words.description + kind.noun();
  change.plan.entity = kind.event_prefix() + (kind.in_project() ? "/" : "//") + change.id.key();
}

void add_event_of(resource_change& change, const verb_words& words) {
  auto& kind = *change.id.kind;
  auto head = *change.plan.head;
  head.project = change.event_project.value_or(head.project);
  if (change.is(change_verb::RENAME)) change.event_context.emplace("old_name", change.name());
  auto name = change.new_id.key().substr(kind.in_project() ? change.id.project.size() + 1 : 0);
  change.plan.commit.events.push_back(lifecycle_event(
      head, kind.event_prefix(), name, kind.event_prefix() + words.event, change.new_id.url(), change.event_context));
}

// Again at the commit, in turn with the changes of the project.
outcome<void> apply_policy(resource_change& change, const resource_hooks& hooks) {
  auto check = [&hooks, id = change.id, after = change.stored()](const snapshot& now) -> outcome<batch> {
    auto in = find_project(now, id.project);
    auto policy = [&](std::string_view bytes) {
      return read_spec(*id.kind, bytes, [&](auto spec) { return hooks.policy(now, in, spec); });
    };
    auto before = now.get(id.place().first, id.key());
    TRY(new_violation(before ? policy(*before) : outcome<void>{}, policy(after)));
    return in_turn_with_networks(now);
  };
  also_admit(change.plan, check);
  return check(change.records).map([](auto&&) {});
}

outcome<void> plan_change_of(resource_change& change, const resource_hooks& hooks) {
  auto& words = words_by_verb[static_cast<size_t>(change.request->getVerb())];
  describe_saga(change, words);
  if (change.creates() || change.is(change_verb::RENAME)) {
    TRY(validate_new_name(change, hooks));
    change.after.set(find_field(hooks.spec, change.id.kind->name_field)->field, capnp::Text::Reader{change.new_name()});
  }
  if (change.creates()) {
    set_if_present(change.after, "project", capnp::Text::Reader{change.id.project});
    set_if_present(change.after, "createdAt", now_ns());
  }
  if (change.creates() || change.updates()) TRY(validate_request(change, hooks));
  add_writes_of(change, hooks);
  if (hooks.apply) TRY(hooks.apply(change));
  if (hooks.policy != nullptr && !change.is(change_verb::REMOVE)) TRY(apply_policy(change, hooks));
  if (change.plan.admit) TRY(change.plan.admit(change.records));
  add_event_of(change, words);
  return {};
}

outcome<void> check_etag(const change_resource& request, const resource_kind& kind, std::string_view record) {
  bool ignored = hooks_of(kind).etag_only_updates && request->getVerb() > change_verb::PATCH;
  if (ignored || request->getEtag().size() == 0 || view(request->getEtag()) == etag_of(record)) return {};
  return fail(fault::precondition, "The " + kind.noun() + " was changed in the meantime (ETag does not match)");
}

} // namespace

change_resource::change_resource(std::shared_ptr<const header> by, const resource_kind& kind, change_verb verb,
                                 const fields& what)
    : command{[&](mail::ChangeResource::Builder m) {
                m.setType(std::string{kind.type});
                m.setVerb(verb);
                fill(m.initNames(count(what.names)), what.names);
                m.setNewName(what.new_name);
                m.setEtag(what.etag);
                if (what.given) fill(m.initGiven(count(*what.given)), *what.given);
                m.setOfMember(what.of_member);
                m.setRecovers(what.recovers);
                if (!what.body) return;
                auto& hooks = hooks_of(kind);
                auto body =
                    m.getBody().initAs<capnp::DynamicStruct>(verb == change_verb::CREATE ? hooks.post : hooks.put);
                for (auto& source : json_detail::plan_of(what.body->getSchema()))
                  if (auto* target = find_field(body.getSchema(), source.name))
                    copy_field(*what.body, source, body, *target);
              },
              std::move(by)} {}

std::string name_in(const resource_kind& kind, dynamic_reader post) {
  return text(post.get(find_field(post.getSchema(), kind.name_field)->field).as<capnp::Text>());
}

outcome<std::string> settle_name(const snapshot& records, const resource_id& collection, dynamic_builder post) {
  auto& kind = *collection.kind;
  auto name = name_in(kind, post.asReader());
  if (!hooks_of(kind).choose_name) return name;
  name = TRY(hooks_of(kind).choose_name(records, collection.below(name)));
  post.set(find_field(post.getSchema(), kind.name_field)->field, capnp::Text::Reader{name});
  return name;
}

bool resource_change::sets(std::string_view field) const {
  if (!is(change_verb::PATCH)) return true;
  if (!request->hasGiven()) return body.has(find_field(body.getSchema(), field)->field, capnp::HasMode::NON_DEFAULT);
  auto given = to_vector(request->getGiven());
  return std::ranges::contains(given, field);
}

config_map resource_change::given_config() const {
  return to_map(body.get("config").as<capnp::List<schema::KeyValue>>());
}

std::string resource_change::stored() const { return bytes_of(after.asReader()); }

outcome<std::shared_ptr<saga>> plan_resource(const services& with, const change_resource& request) {
  return plan_resource(with, with.db.read(), request);
}

outcome<std::shared_ptr<saga>> plan_resource(const services& with, const snapshot& records,
                                             const change_resource& request) {
  auto& kind = *find_resource_kind(view(request->getType()));
  auto& hooks = hooks_of(kind);
  bool creates = request->getVerb() == change_verb::CREATE;
  auto body = request->getBody().getAs<capnp::DynamicStruct>(creates ? hooks.post : hooks.put);
  resource_id id{&kind, request.head->project, to_vector(request->getNames())};
  if (creates) id.names.push_back(name_in(kind, body));
  if (!id.names.empty()) id.names.back() = kind.canonical_name(id.names.back());
  auto new_id = id;
  if (request->getVerb() == change_verb::RENAME) new_id.names.back() = text(request->getNewName());

  TRY(id.check_ancestors(records));
  capnp::MallocMessageBuilder before, after;
  if (!creates) {
    auto record = TRY(id.load(records));
    TRY(check_etag(request, kind, record));
    for (auto* copy : {&before, &after}) read_spec(kind, record, [&](dynamic_reader spec) { copy->setRoot(spec); });
  }
  auto plan = std::make_shared<saga>();
  auto spec_in = [&](capnp::MessageBuilder& from) { return from.getRoot<capnp::DynamicStruct>(hooks.spec); };
  resource_change change{with, records, request, id, new_id, body, spec_in(before).asReader(), spec_in(after), *plan};
  TRY(plan_change_of(change, hooks));
  return plan;
}

} // namespace troupe
