#include "actors/instances/instances.hpp"
#include "actors/cluster/application_update.hpp"
#include "actors/cluster/moves.hpp"
#include "actors/operations/operation_record.hpp"
#include "gateway/apply/apply.hpp"
#include "gateway/cluster/destination.hpp"
#include "gateway/rest/cluster/routes.hpp"
#include "gateway/rest/migration.hpp"
#include "gateway/rest/query_text.hpp"
#include "gateway/rest/request.hpp"
#include "gateway/rest/routes.hpp"
#include "gateway/views/backup_file.hpp"
#include "gateway/views/instance_view.hpp"
#include "messages/config_key.hpp"

#include <nlohmann/json.hpp>

namespace troupe {
namespace {

to_instance target(const rest_request& from) { return {from.head->project, from.parameter(0)}; }

std::optional<spec_record> spec_of(const rest_request& from, const snapshot& records) {
  auto spec = load<schema::InstanceSpec>(records, table::instances, in_project(from.head->project, from.parameter(0)));
  if (!spec) reply_error(from, {fault::not_found, "Instance not found"});
  return spec;
}

message<schema::UpdateInstance> with_conditions(const message<schema::UpdateInstance>& body, const std::string& etag,
                                                const std::vector<std::string>* given) {
  if (etag.empty() && !given) return body;
  return changed(body, [&](schema::UpdateInstance::Builder update) {
    update.setEtag(etag);
    if (given) fill(update.initGiven(static_cast<unsigned>(given->size())), *given);
  });
}

// "eth0=parent%3Dbr0%26name%3Deth1": options of devices, each device's a query of its own.
outcome<device_map> devices_of(std::string_view header) {
  device_map out;
  auto all = parse_query(header);
  if (!all) return tl::unexpected{all.error()};
  for (auto& [device, options] : *all) {
    auto changes = parse_query(options);
    if (!changes) return tl::unexpected{changes.error()};
    out[device] = std::move(*changes);
  }
  return out;
}

// A backup, with what the client wants instead of what it says.
void import_file(const rest_request& from) {
  if (!from.http->spool) return reply_error(from, {fault::invalid, "The backup is missing"});
  bool taken = from.with().blocking.submit([from] {
    auto found = read_import(std::move(from.http->spool), from.head);
    if (!found) return reply_error(from, found.error());
    found->name = from.http->header("X-LXD-name");
    found->pool = from.http->header("X-LXD-pool");
    auto devices = devices_of(from.http->header("X-LXD-devices"));
    if (!devices) return reply_error(from, devices.error());
    found->devices = std::move(*devices);
    ask_async(from, role::instances, std::move(*found));
  });
  if (!taken) reply_error(from, {fault::busy, "The server is overloaded; try again"});
}

} // namespace

void post_instances(const rest_request& from) {
  if (from.http->header("Content-Type") == "application/octet-stream") return import_file(from);
  auto body = body_of<schema::CreateInstance>(from);
  if (!body) return reply_error(from, body.error());
  if (body->read([](auto post) { return has_word("migration conversion", view(post.getSource().getType())); }))
    return receive_migration(from, *body);
  auto onward = body->read(
      [&](auto post) { return destination_of_copy(from.with().db.read(), *from.head, post, named_target(from)); });
  // A repeat gets the first operation, even if the request would be refused by now.
  if (!onward && !is_repeat(from.with().db.read(), *from.head)) return reply_error(from, onward.error());
  if (onward.value_or(0) != 0) return ask_async(from, role::moves, copy_to_member{{*body, from.head}, *onward});
  ask_async(from, role::instances, envelope<schema::CreateInstance>{*body, from.head});
}

namespace {

void show_instance(const rest_request& from) {
  auto records = from.with().db.read();
  auto spec = spec_of(from, records);
  if (!spec) return;
  std::string out;
  expander expand{records};
  spec->read([&](schema::InstanceSpec::Reader s) {
    auto status = expand.members().status_of(s);
    from.recursion() > 0 ? write_instance_full(out, from.with(), expand, s, status)
                         : write_instance(out, expand, s, status);
  });
  reply_sync(from, out, etag_of(spec->bytes()));
}

} // namespace

void get_instance(const rest_request& from) {
  if (from.recursion() == 0) return show_instance(from);
  if (!from.with().blocking.submit([from] { show_instance(from); })) // its state is measured
    reply_error(from, {fault::busy, "The server is overloaded; try again"});
}

void put_instance(const rest_request& from) {
  auto body = body_of<schema::UpdateInstance>(from);
  if (!body) return reply_error(from, body.error());
  ask_async(from, role::instances,
            letter_to_instance{target(from), envelope<schema::UpdateInstance>{
                                                 with_conditions(*body, from.etag(), nullptr), from.head}});
}

void patch_instance(const rest_request& from) {
  auto given = given_fields(from);
  if (!given) return reply_error(from, given.error());
  auto body = body_of<schema::UpdateInstance>(from);
  if (!body) return reply_error(from, body.error());
  ask_sync(from, role::instances, "",
           letter_to_instance{target(from), envelope<schema::UpdateInstance>{
                                                with_conditions(*body, from.etag(), &*given), from.head}});
}

void post_instance(const rest_request& from) {
  auto body = body_of<schema::RenameInstance>(from);
  if (!body) return reply_error(from, body.error());
  if (auto to = named_target(from);
      !to.empty() && body->read([](auto post) { return post.getMigration() && !post.hasTarget(); }))
    return ask_async(from, role::moves, move_to_member{{*body, from.head}, from.parameter(0), to});
  if (body->read(asks_to_send))
    return body->read([&](schema::RenameInstance::Reader post) { send_migration(from, post); });
  ask_async(from, role::instances,
            letter_to_instance{target(from), envelope<schema::RenameInstance>{*body, from.head}});
}

void post_instance_update(const rest_request& from) {
  auto body = body_of<schema::UpdateApplication>(from);
  if (!body) return reply_error(from, body.error());
  ask_async(from, role::moves, update_application{from.parameter(0), {*body, from.head}});
}

void post_rebuild(const rest_request& from) {
  auto body = body_of<schema::RebuildInstance>(from);
  if (!body) return reply_error(from, body.error());
  ask_async(from, role::instances,
            letter_to_instance{target(from), envelope<schema::RebuildInstance>{*body, from.head}});
}

void delete_instance_(const rest_request& from) {
  if (is_true(from.http->parameter("force")))
    return ask_async(
        from, role::apply,
        begin_changes{{.head = from.head,
                       .deleted = record_key{table::instances, in_project(from.head->project, from.parameter(0))}}});
  ask_async(from, role::instances, letter_to_instance{target(from), delete_instance{from.head}});
}

void get_instance_state(const rest_request& from) {
  reply_from_blocking_thread(from, [from]() -> outcome<std::string> {
    auto records = from.with().db.read();
    auto key = in_project(from.head->project, from.parameter(0));
    auto spec = load<schema::InstanceSpec>(records, table::instances, key);
    if (!spec) return fail(fault::not_found, "Instance not found");
    expander expand{records};
    return to_json(
        spec->read([&](auto s) { return measure_state(from.with(), expand, s, expand.members().status_of(s)); }));
  });
}

void put_instance_state(const rest_request& from) {
  auto body = body_of<schema::ChangeInstanceState>(from);
  if (!body) return reply_error(from, body.error());
  ask_async(from, role::instances,
            letter_to_instance{target(from), envelope<schema::ChangeInstanceState>{*body, from.head}});
}

} // namespace troupe
