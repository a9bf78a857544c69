#include "gateway/rest/resources.hpp"

#include "gateway/apply/apply.hpp"
#include "gateway/rest/cluster/on_all_members.hpp"
#include "gateway/views/filter.hpp"
#include "gateway/views/json_lists.hpp"
#include "gateway/views/resource_view.hpp"

namespace troupe {
namespace {

resource_id requested_resource(const rest_request& from) {
  return {match(from.http->method, from.http->segments).row->kind, from.head->project, from.parameters};
}

outcome<std::string> list_as_json(const rest_request& from) {
  auto collection = requested_resource(from);
  auto& kind = *collection.kind;
  auto filter = TRY(list_filter::parse(from.http->parameter("filter")));
  auto records = from.with().db.read();
  TRY(collection.check_ancestors(records));
  bool all = kind.is_outermost_in_project() && is_true(from.http->parameter("all-projects"));
  resource_printer printer{from.with(), records, from.head->who, kind};
  json_list list;
  records.scan(table_of(kind), all ? "" : collection.key(), [&](std::string_view key, std::string_view record) {
    auto id = resource_id::of_key(kind, key);
    if (all && !std::equal(collection.names.begin(), collection.names.end(), id.names.begin())) return true;
    if (!id.is_visible(from.head->who, all ? id.project : from.project)) return true;
    auto json = from.recursion() > 0 || !filter.empty() ? printer.json(id, record, from.recursion() == 2) : "";
    if (!filter.matches(json)) return true;
    from.recursion() > 0 ? void(list.next() += json) : list.url(all ? id.full_url() : id.url(), "");
    return true;
  });
  return std::move(list).take();
}

void list_resources(const rest_request& from) {
  reply_from_blocking_thread(from, [from] { return list_as_json(from); });
}

void reply_with_resource(const rest_request& from, const resource_id& id) {
  auto records = from.with().db.read();
  auto record = id.load(records);
  if (!record) return reply_error(from, record.error());
  if (!id.is_visible(from.head->who, from.project))
    return reply_error(from, {fault::not_found, std::string{id.kind->title} + " not found"});
  reply_sync(from, resource_printer{from.with(), records, from.head->who, *id.kind}.json(id, *record),
             etag_of(*record));
}

// The search for a resource's users reads other tables, so it takes a blocking thread. The other kinds must not wait
// for one: a client reads a group before it revokes a permission, which must work while storage hangs.
void get_resource(const rest_request& from) {
  auto id = requested_resource(from);
  if (!hooks_of(*id.kind).shows_used_by) return reply_with_resource(from, id);
  if (!from.with().blocking.submit([from, id] { reply_with_resource(from, id); }))
    reply_error(from, {fault::busy, "The server is overloaded; try again"});
}

// A create that names a cluster member only records that member's own keys.
void change_per_member(const rest_request& from, const resource_id& id, const change_resource& request) {
  if (request->getVerb() == change_verb::REMOVE) return delete_on_all(from, role::resources, id.place(), request);
  if (request->getVerb() != change_verb::CREATE && correct_member_keys(from, id.place())) return;
  if (request->getVerb() != change_verb::CREATE || !request->getOfMember())
    return change_on_all(from, role::resources, id.place(), request);
  auto post = request->getBody().getAs<capnp::DynamicStruct>(hooks_of(*id.kind).post);
  auto type = text(post.get("type").as<capnp::Text>());
  note_member_keys(from, id.place(), type.empty() ? "bridge" : type,
                   to_map(post.get("config").as<capnp::List<schema::KeyValue>>()));
}

// A client that may create a resource need not be allowed to see it.
void create_and_show(const rest_request& from, const resource_id& id, const change_resource& request) {
  auto shown = [from, about = hooks_of(*id.kind).answers_with(id)]() -> std::string {
    auto records = from.with().db.read();
    auto record = about.load(records);
    if (!record || !about.is_visible(from.head->who, from.project)) return "{}";
    return resource_printer{from.with(), records, from.head->who, *about.kind}.json(about, *record);
  };
  ask_operation(from, role::resources, request, [from, url = id.url(), shown](const outcome<operation_record>& record) {
    reply_at_end(from, record, url, shown);
  });
}

outcome<void> send_change(const rest_request& from, change_verb verb) {
  auto id = requested_resource(from);
  auto& hooks = hooks_of(*id.kind);
  change_resource::fields what{.names = id.names, .etag = from.etag(), .of_member = !named_target(from).empty()};
  capnp::MallocMessageBuilder body;
  if (verb == change_verb::RENAME) {
    auto post = TRY(body_of<schema::Rename>(from));
    id.names.back() = what.new_name = post.read([](auto to) { return text(to.getName()); });
  } else if (verb != change_verb::REMOVE) {
    auto fields = body.initRoot<capnp::DynamicStruct>(verb == change_verb::CREATE ? hooks.post : hooks.put);
    TRY(read_body(from, fields));
    what.body = fields.asReader();
  }
  if (verb == change_verb::PATCH) what.given = TRY(given_fields(from));
  if (verb == change_verb::CREATE)
    id.names.push_back(TRY(settle_name(from.with().db.read(), id, body.getRoot<capnp::DynamicStruct>(hooks.post))));
  change_resource request{from.head, *id.kind, verb, what};
  if (verb == change_verb::RENAME && id.kind->type == "project") // LXD answers with an operation here
    ask_async(from, role::resources, request);
  else if (verb == change_verb::REMOVE && id.kind->type == "project" && is_true(from.http->parameter("force")))
    ask_sync(from, role::apply, "",
             begin_changes{{.head = from.head,
                            .deleted = record_key{table::projects, id.key()},
                            .with_clients = is_true(from.http->parameter("tenant"))}});
  else if (hooks.per_member && verb != change_verb::RENAME)
    change_per_member(from, id, request);
  else if (hooks.answers_with && verb == change_verb::CREATE)
    create_and_show(from, id, request);
  else if (hooks.on_all_members)
    change_on_all(from, role::resources, resource_id::of_key(*id.kind, id.key()).url(), request);
  else
    ask_sync(from, role::resources, from.http->method == "POST" ? id.url() : "", request);
  return {};
}

template <change_verb Verb>
void change_by(const rest_request& from) {
  if (auto sent = send_change(from, Verb); !sent) reply_error(from, sent.error());
}

} // namespace

std::vector<route> resource_routes() {
  std::vector<route> out;
  for (auto& kind : resource_kinds()) {
    auto read = kind.in_project() ? access::project : kind.type == "project" ? access::trusted : access::admin;
    auto write = kind.tenants_may_change ? access::project : access::admin;
    auto add = [&](std::string_view method, std::string_view pattern, rest_handler handle) {
      out.push_back({.method = method,
                     .pattern = pattern,
                     .who = method == "GET" ? read : write,
                     .handle = handle,
                     .kind = &kind});
    };
    add("GET", kind.collection(), list_resources);
    add("POST", kind.collection(), change_by<change_verb::CREATE>);
    add("GET", kind.url, get_resource);
    add("PUT", kind.url, change_by<change_verb::UPDATE>);
    add("PATCH", kind.url, change_by<change_verb::PATCH>);
    if (kind.renamable) add("POST", kind.url, change_by<change_verb::RENAME>);
    add("DELETE", kind.url, change_by<change_verb::REMOVE>);
  }
  return out;
}

void get_resource_kinds(const rest_request& from) { reply_sync(from, resource_metadata_json()); }

} // namespace troupe
