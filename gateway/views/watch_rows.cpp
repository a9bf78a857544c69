#include "gateway/views/watch_rows.hpp"

#include "actors/cloud/cloud_records.hpp"
#include "actors/cluster/member_groups.hpp"
#include "actors/config/server_keys.hpp"
#include "actors/images/images.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/operations/operation_view.hpp"
#include "actors/records/event_subjects.hpp"
#include "actors/records/image_records.hpp"
#include "actors/records/lifecycle_event.hpp"
#include "actors/records/location.hpp"
#include "actors/records/versioned_ids.hpp"
#include "actors/records/visibility.hpp"
#include "actors/resources/hooks.hpp"
#include "actors/resources/secrets.hpp"
#include "actors/storage/disk_room.hpp"
#include "actors/trash/trash_access.hpp"
#include "gateway/views/instance_view.hpp"
#include "gateway/views/member_view.hpp"
#include "gateway/views/network_view.hpp"
#include "gateway/views/shown_alias.hpp"
#include "messages/apply.capnp.h"
#include "messages/backup.capnp.h"
#include "messages/certificate.capnp.h"
#include "messages/event_catalog.hpp"
#include "messages/identity.capnp.h"
#include "messages/json.hpp"
#include "messages/json_text.hpp"
#include "messages/suggestion.hpp"
#include "messages/volume_snapshot.capnp.h"
#include "messages/warning.capnp.h"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

using watch_row = std::optional<message<schema::Event>>;

struct row_name {
  std::string kind, project, name, url;
  versioned_id it = {};
  std::string parent_id = {};
};

class row_builder {
public:
  row_builder(const services& with, const snapshot& records, const event_matcher& wanted, const record_key& of,
              std::string_view bytes)
      : with_{with}, records_{records}, wanted_{wanted}, who_{wanted.reader()}, of_{of}, bytes_{bytes} {}

  watch_row build() const {
    if (of_.first == table::operations) return operation();
    if (of_.first == table::trash) return trash_entry();
    if (of_.first == table::config) return server();
    if (of_.first == table::cloud) return cloud_row();
    return resource_table_of(of_.first) != nullptr ? resource() : warning();
  }

private:
  template <class Schema>
  message<Schema> record() const {
    return message<Schema>::from_bytes(bytes_);
  }

  watch_row row(const row_name& is, const std::function<std::string()>& object) const {
    bool is_operation = is.kind == "operation";
    auto type = is_operation ? schema::Event::Type::OPERATION : schema::Event::Type::LIFECYCLE;
    event_facts facts{
        .type = type, .project = subject_part(is.project), .kind = is.kind, .name = subject_part(is.name)};
    facts.operation = is_operation ? is.name : "";
    if (!wanted_.covers(facts)) return std::nullopt;
    return message<schema::Event>::make([&](schema::Event::Builder out) {
      out.setType(type);
      out.setKind(is.kind);
      out.setProject(is.project);
      out.setEntity(is.name);
      out.setSource(is.url);
      out.setResourceId(is.it.id);
      out.setResourceVersion(is.it.version);
      out.setParentId(is.parent_id);
      out.setMetadata(object());
    });
  }

  // What has ended is no state but history.
  watch_row operation() const {
    auto it = record<schema::Operation>();
    const auto& id = of_.second;
    bool runs = records_.get(table::journal, id) || (!is_over(state_of(it)) && find_member(records_, member_in_id(id)));
    if (!runs || !it.read([&](auto op) { return operation_access{who_, records_}.may_view(op); })) return std::nullopt;
    return row({"operation", it.read([](auto op) { return text(op.getProject()); }), id, "/1.0/operations/" + id, {id}},
               [&] { return operation_json(it); });
  }

  watch_row trash_entry() const {
    const auto& id = of_.second;
    auto entry = trash_entry_for(records_, who_, id, "view");
    if (!entry) return std::nullopt;
    auto project = entry->read([&](auto e) { return project_of_entry(records_, e); });
    return row({"trash-entry", project, id, trash_path(id), {id}},
               [&] { return to_json(shown_trash_entry(records_, *entry)); });
  }

  watch_row server() const {
    if (who_.level == trust::restricted || !who_.may("can_edit", the_server())) return std::nullopt;
    return row({"server", "", "server", "/1.0"}, [&] {
      auto config = shown_server_config(records_);
      std::erase_if(config, [](const auto& key) { return is_secret_value({"config", key.first}, key.second); });
      return dump_json({{"config", config}});
    });
  }

  watch_row cloud_row() const {
    if (who_.level == trust::restricted || !who_.may("can_view_resources", the_server())) return std::nullopt;
    auto spec = cloud::find_spec(records_).value();
    auto job = cloud::find_job(records_);
    return row({"cloud", "", "cloud", "/1.0/cloud", {spec.id}}, [&] {
      return dump_json({{"state", cloud::name_of(spec.state)},
                        {"setup", cloud::json_of(spec.setup)},
                        {"operation", job ? job->operation : ""}});
    });
  }

  watch_row warning() const {
    auto location = own_name(records_, own_location(records_));
    if (of_.first == table::reports) {
      auto member = find_member(records_, member_at(of_.second.substr(0, of_.second.find('/'))));
      if (!member || member->id == own_member(records_)) return std::nullopt;
      location = member->name;
    }
    if (who_.level == trust::restricted || !who_.may("can_view_warnings", the_server())) return std::nullopt;
    auto it = changed(record<schema::Warning>(), [&](auto w) { w.setLocation(location); });
    auto id = it.read([](auto w) { return text(w.getUuid()); });
    return row({"warning", "", id, "/1.0/warnings/" + id, {id}}, [&] { return to_json(it); });
  }

  bool may_see(const resource_address& at) const {
    const auto* kind = find_resource_kind(at.type);
    if (kind != nullptr && of_.first != table::pools && hooks_of(*kind).secret_field)
      return visibility_of(who_, at.project, at.path) == visibility::whole;
    if (who_.level == trust::full) return true;
    auto guard = guard_of_path(at.project, at.path);
    if (guard.type == "network") return sees_network_at_home(records_, who_, guard.project, guard.name);
    if (of_.first == table::pools) return sees_pool(project_config(records_, "default"), of_.second);
    return visibility_of(who_, at.project, at.path) != visibility::none;
  }

  watch_row resource() const {
    auto at = address_of_record(of_, bytes_);
    if (!may_see(at)) return std::nullopt;
    row_name is{event_kind_of(of_.first), event_project_of(at),
                of_.first == table::members ? at.name() : event_entity_of(of_), at.url(), id_of_record(records_, of_)};
    if (auto parent = resource_table_of(of_.first)->parent)
      is.parent_id = id_of_record(records_, {*parent, of_.second.substr(0, of_.second.rfind('/'))}).id;
    return row(is, [&] { return object(at); });
  }

  std::string member(const std::string& name) const {
    for (const auto& one : show_members(with_, records_))
      if (one.read([&](auto m) { return view(m.getServerName()) == name; })) return to_json(one);
    throw std::logic_error{"A member's record is not among the members"};
  }

  // Streams end up in logs, so they have no keys of buckets, and no credentials of jobs.
  std::string object_of_kind(const resource_address& at) const {
    const auto& kind = *find_resource_kind(at.type);
    std::string out;
    read_spec(kind, bytes_, [&](auto spec) {
      read_as_seen_by(hooks_of(kind).secret_field ? principal{.level = trust::none} : who_, at, spec,
                      [&](auto shown) { write_json(out, shown); });
    });
    if (!at.type.ends_with("_job")) return out;
    auto job = parse_json(out);
    std::erase_if(job["config"].get_ref<nlohmann::json::object_t&>(), [](const auto& key) {
      return is_secret_value({"config", key.first}, key.second);
    });
    return dump_json(job);
  }

  std::string object(const resource_address& at) const {
    switch (of_.first) {
      case table::instances:
        return stored_instance_json(records_, record<schema::InstanceSpec>());
      case table::snapshots:
        return to_json(record<schema::SnapshotSpec>());
      case table::backups:
        return to_json(record<schema::BackupSpec>());
      case table::images:
        return to_json(changed(record<schema::ImageSpec>(), [&](auto image) {
          show_image(records_, at.project, image);
          image.setLastUsedAt(image_last_used(records_, at.project, at.name()));
        }));
      case table::aliases:
        return to_json(record<schema::ImageAliasEntry>().read(
            [&](auto alias) { return shown_alias(records_, at.project, alias); }));
      case table::pools:
        return to_json(record<schema::PoolSpec>());
      case table::custom_volumes:
        return to_json(as_located(records_, record<schema::VolumeSpec>()));
      case table::volume_snapshots:
        return to_json(record<schema::VolumeSnapshotSpec>());
      case table::volume_backups:
        return to_json(record<schema::VolumeBackupSpec>());
      case table::certificates:
        return to_json(record<schema::Certificate>());
      case table::identities:
        return to_json(record<schema::Identity>());
      case table::members:
        return member(at.name());
      case table::member_groups:
        return to_json(find_member_group(records_, of_.second).value());
      case table::documents:
        return document(at);
      default:
        return object_of_kind(at);
    }
  }

  // Its resources can be in projects that the reader may not see.
  std::string document(const resource_address& at) const {
    auto out = parse_json(to_json(record<schema::Document>()));
    out.erase("resources");
    out.update({{"name", at.name()}, {"project", at.project}});
    return dump_json(out);
  }

  const services& with_;
  const snapshot& records_;
  const event_matcher& wanted_;
  const principal& who_;
  const record_key& of_;
  std::string_view bytes_;
};

} // namespace

row_renderer watch_rows(const services& with) {
  return [&with](const snapshot& records, const event_matcher& wanted, const record_key& of) {
    if (of.first == table::config) return row_builder{with, records, wanted, of, ""}.build();
    auto bytes = records.get(of.first, of.second);
    return bytes ? row_builder{with, records, wanted, of, *bytes}.build() : std::nullopt;
  };
}

std::vector<std::string> filter_warnings(const open_subscription& request) {
  if (!request.watch) return unmatchable_subjects(request.filter.subjects);
  std::vector<std::string> kinds{"*", ">", "operation", "trash-entry", "warning", "server", "cloud"}, out;
  for (const auto& row : resource_tables()) kinds.push_back(event_kind_of(row.where));
  for (const auto& subject : request.filter.subjects)
    if (auto parts = split(subject, '.'); parts.size() > 1 && std::ranges::count(kinds, parts[1]) == 0)
      out.push_back("No resource can match \"" + subject + "\", because a watch has no such kind" +
                    suggestion(std::string{parts[1]}, kinds));
  return out;
}

} // namespace troupe
