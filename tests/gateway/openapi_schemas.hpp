#pragma once

// The schemas of the OpenAPI document. The notation of a type: string, bool, integer, time, object, any, the name of a
// shape or of a Cap'n Proto struct, [T] for a list, {T} for a map, A|B for either, and T? for T or null.

#include "messages/application.capnp.h"
#include "messages/apply.capnp.h"
#include "messages/backup.capnp.h"
#include "messages/certificate.capnp.h"
#include "messages/cloud.capnp.h"
#include "messages/cluster.capnp.h"
#include "messages/identity.capnp.h"
#include "messages/image.capnp.h"
#include "messages/instance.capnp.h"
#include "messages/job.capnp.h"
#include "messages/json_plan.hpp"
#include "messages/network.capnp.h"
#include "messages/network_acl.capnp.h"
#include "messages/network_forward.capnp.h"
#include "messages/network_ovn.capnp.h"
#include "messages/network_status.capnp.h"
#include "messages/operation.capnp.h"
#include "messages/overview.capnp.h"
#include "messages/placement.capnp.h"
#include "messages/profile.capnp.h"
#include "messages/resource_id.capnp.h"
#include "messages/server.capnp.h"
#include "messages/sink.capnp.h"
#include "messages/storage.capnp.h"
#include "messages/trash.capnp.h"
#include "messages/volume_snapshot.capnp.h"
#include "messages/warning.capnp.h"
#include "tests/gateway/openapi_notes.hpp"

#include <iterator>
#include <map>
#include <nlohmann/json.hpp>
#include <set>
#include <sstream>
#include <stdexcept>

namespace troupe::openapi {

using nlohmann::json;

inline std::vector<std::string> words_of(const std::string& text) {
  std::istringstream in{text};
  return {std::istream_iterator<std::string>{in}, {}};
}

template <class... Schemas>
std::vector<capnp::StructSchema> structs() {
  return {capnp::Schema::from<Schemas>()...};
}

/// The structs that the tables name. Those that they contain are found by reflection.
inline std::vector<capnp::StructSchema> named_structs() {
  namespace s = schema;
  return structs<
      s::BackupSpec, s::BackupsPost, s::BackupPost, s::VolumeBackupSpec, s::VolumeBackupsPost, s::Certificate,
      s::CertificatePut, s::CertificatesPost, s::Cluster, s::ClusterPut, s::ClusterMember, s::ClusterMemberPut,
      s::ClusterMemberPost, s::ClusterMemberStatePost, s::ClusterCertificatePut, s::ClusterGroup, s::ClusterHealth,
      s::ClusterAddresses, s::Placement, s::RebalancePlan, s::RebalancePost, s::Permission, s::Identity, s::IdentityPut,
      s::IdentitiesTlsPost, s::ImageSpec, s::ImageAlias, s::ImageAliasEntry, s::ImagePut, s::ImagesPost,
      s::ImageExportPost, s::ImageAliasesPost, s::ImageAliasPut, s::ImageAliasRename, s::ImageMetadata, s::InstanceSpec,
      s::SnapshotSpec, s::CreateInstance, s::UpdateInstance, s::SnapshotsPost, s::SnapshotPut, s::SnapshotPost,
      s::RetainedSnapshot, s::RebuildInstance, s::UpdateApplication, s::InstanceOutput, s::ChangeInstanceState,
      s::RenameInstance, s::ExecInstance, s::InstanceConsole, s::InstanceState, s::UefiVariables, s::Rename,
      s::NetworkLease, s::NetworkState, s::ProjectTotals, s::NetworkAclDecision, s::NetworkLoadBalancerState,
      s::NetworkFinding, s::Operation, s::OperationDetails, s::Progress, s::OperationPlan, s::Server,
      s::Server::Environment, s::ServerPut, s::SinkStatus, s::DeadLetter, s::JobState, s::JobResult, s::JobStatePost,
      s::StoredBackup, s::StoredBackupPost, s::StoredBackupPut, s::StoredFile, s::ReplicaReport, s::PoolSpec,
      s::PoolsPost, s::PoolPut, s::VolumeSpec, s::VolumesPost, s::VolumePut, s::VolumePost, s::PoolResources,
      s::VolumeState, s::VolumeSnapshotSpec, s::VolumeSnapshotsPost, s::VolumeSnapshotPut, s::VolumeSnapshotPost,
      s::Warning, s::WarningPut, s::Cloud, s::CloudPost, s::CloudPlan, s::CloudInventory, s::LossForecast, s::ApplyPost,
      s::RevertPost, s::ChangePlan, s::Overview, s::BackupStatus, s::UsageHistory, s::IdentitiesBearerPost,
      s::IdentityBearerTokenPost, s::IdentityBearerToken, s::Document, s::DocumentReleasePost, s::ResourceId,
      s::TrashEntry, s::TrashRestorePost, s::HistoryErasePost, s::HistoryErasure, s::EventType,
      s::InstanceConditions>();
}

/// An object that a handler composes. `parts`: the structs whose fields it has, and further fields as NAME:TYPE.
struct shape {
  std::string name, parts;
};

// clang-format off
inline const std::vector<shape> shapes = {
    {"Server", "Server auth_user_name:string auth_user_method:string access_entitlements:[string]"},
    {"ServerEnvironment", "ServerEnvironment troupe_version:string"},
    {"HostResources", "cpu:object memory:object gpu:object network:object storage:object usb:object pci:object "
                      "system:object"},
    {"ConfigurationMetadata", "configs:{object} entities:{object}"},
    {"ResourceKind", "type:string title:string url:string parent:string in_project:bool inheritable:bool renamable:bool "
                     "administrators_only:bool tenants_may_change:bool name_field:string command:string event:string "
                     "columns:[string] create_fields:[KindField] update_fields:[KindField] example:object"},
    {"KindField", "name:string type:string"},
    {"Actor", "id:string parent:string mailbox:integer handled:integer busy_ns:integer restarts:integer waiting_for:string"},
    {"ProjectState", "resources:{ProjectUsage} shares:{ProjectUsage} totals:[ProjectTotals]"},
    {"ProjectUsage", "Limit:integer Usage:integer"},
    {"Certificate", "Certificate access_entitlements:[string]"},
    {"Identity", "Identity access_entitlements:[string]"},
    {"CurrentIdentity", "Identity effective_groups:[string] effective_permissions:[Permission] fine_grained:bool"},
    {"PermissionInfo", "Permission groups:[string]"},
    {"Event", "type:string timestamp:time metadata:object location:string project:string cursor:string origin:string operation:string "
              "resource_id:string resource_version:integer parent_id:string"},
    {"Subscription", "name:string filter:SubscriptionFilter acknowledged:string created_at:time acknowledged_at:time "
                     "owner:string connected:bool lag:integer location:string workers:integer unacknowledged:integer"},
    {"SubscriptionFilter", "subjects:[string] types:[string] level:string operation:string principal:string"},
    {"Operation", "Operation OperationDetails status:string status_code:integer requestor:OperationRequestor "
                  "progress:Progress failure:OperationFailure running_children:[string]"},
    {"OperationFailure", "code:string retryable:bool"},
    {"OperationRequestor", "username:string protocol:string address:string"},
    {"OperationPlan", "OperationPlan ChangePlan location:string"},
    {"Instance", "InstanceSpec status:string status_code:integer last_used_at:time start_error:string expanded_config:{string} "
                 "conditions:InstanceConditions expanded_devices:{{string}} state:InstanceState? snapshots:[Snapshot]? backups:[BackupSpec]? "
                 "access_entitlements:[string]"},
    {"InstancesPut", "state:ChangeInstanceState"},
    {"Snapshot", "SnapshotSpec expanded_config:{string} expanded_devices:{{string}}"},
    {"Image", "ImageSpec project:string aliases:[ImageAlias] access_entitlements:[string]"},
    {"CatalogEntry", "aliases:[string] fingerprint:string type:string architecture:string size:integer "
                     "created_at:time properties:{string}"},
    {"NetworkState", "NetworkState bond:object?"},
    {"NetworkAllocation", "addresses:string used_by:string type:string hwaddr:string network:string nat:bool"},
    {"SinkState", "SinkStatus cursor:string lag:integer dead_letters:integer"},
    {"Pool", "PoolSpec status:string locations:[string]? used_by:[string]? access_entitlements:[string]"},
    {"Volume", "VolumeSpec used_by:[string]? access_entitlements:[string]"},
    {"MemberState", "sysinfo:object storage_pools:{PoolResources}"},
};

/// The fields that the handlers add to the resources of a kind, beside project, used_by and access_entitlements.
inline const std::map<std::string_view, std::string> added_fields = {
    {"network", "managed:bool status:string locations:[string]?"},
    {"network_forward", "location:string"},
    {"network_load_balancer", "location:string"},
    {"network_peer", "status:string"},
    {"storage_bucket", "s3_url:string location:string"},
    {"backup_job", "state:[JobState]"},
    {"replication_job", "state:[JobState]"},
    {"sink", "secrets:[string] state:SinkState"},
    {"group", "identities:{[string]} identity_provider_groups:[string]"},
};
// clang-format on

/// Collects the schemas that the document refers to.
class schema_set {
public:
  schema_set() {
    for (auto each : named_structs()) add(each);
    for (auto& each : shapes) add(each);
  }

  /// Returns the name: "Server.Environment" becomes "ServerEnvironment".
  std::string add(capnp::StructSchema from) {
    std::string name = from.getProto().getDisplayName();
    name.erase(0, name.find(':') + 1);
    std::erase(name, '.');
    structs_.emplace(name, from);
    return name;
  }
  void add(const shape& from) { shapes_[from.name] = from.parts; }

  /// Throws if the notation names an unknown type.
  json of(const std::string& type) {
    if (auto bar = type.find('|'); bar != type.npos)
      return {{"anyOf", json::array({of(type.substr(0, bar)), of(type.substr(bar + 1))})}};
    if (type.ends_with('?')) return nullable(of(type.substr(0, type.size() - 1)));
    if (type.starts_with('[')) return list_of(of(type.substr(1, type.size() - 2)));
    if (type.starts_with('{')) return map_of(of(type.substr(1, type.size() - 2)));
    if (type == "any") return json::object();
    if (type == "time") return {{"type", "string"}, {"format", "date-time"}};
    if (type == "bool") return {{"type", "boolean"}};
    if (type == "string" || type == "integer" || type == "object") return {{"type", type}};
    if (!used_.contains(type)) {
      used_[type] = nullptr; // a struct may contain itself
      auto parts = shapes_.contains(type) ? shapes_[type] : type;
      used_[type] = notes_.described(type, object_of(parts));
      always_sent_[type] = always_sent(parts.substr(0, parts.find(' ')));
    }
    return {{"$ref", "#/components/schemas/" + type}};
  }

  /// The schemas that `requests` cannot reach also require the fields that every reply has.
  json used(const json& requests) const {
    auto out = used_;
    std::set<std::string> in_requests;
    for (std::vector<json> open(1, requests); !open.empty();) {
      auto next = std::move(open.back());
      open.pop_back();
      auto name = next.is_string() && next.get<std::string>().starts_with("#/") ? next.get<std::string>() : "";
      if (name.erase(0, name.rfind('/') + 1); !name.empty() && in_requests.insert(name).second)
        open.push_back(used_.at(name));
      if (next.is_structured()) open.insert(open.end(), next.begin(), next.end());
    }
    for (const auto& [name, fields] : always_sent_)
      if (!in_requests.contains(name) && !fields.empty() && !out[name].contains("required"))
        out[name]["required"] = fields;
    return out;
  }

private:
  static json list_of(json items) { return {{"type", "array"}, {"items", std::move(items)}}; }
  static json map_of(json values) { return {{"type", "object"}, {"additionalProperties", std::move(values)}}; }

  /// OpenAPI 3.0 ignores `nullable` beside a reference, so the schema is copied.
  json nullable(json from) const {
    if (from.contains("$ref")) {
      auto target = from["$ref"].get<std::string>();
      from = used_.at(target.substr(target.rfind('/') + 1));
    }
    if (from.contains("type")) from["nullable"] = true;
    return from;
  }

  // An untrusted client gets only a part of the server.
  std::vector<std::string> always_sent(const std::string& name) const {
    std::vector<std::string> out;
    if (!structs_.contains(name) || name == "Server") return out;
    for (const auto& field : json_detail::plan_of(structs_.at(name)))
      if (!field.omit_empty && !field.secret &&
          field.field.getProto().getDiscriminantValue() == capnp::schema::Field::NO_DISCRIMINANT)
        out.push_back(field.name);
    return out;
  }

  json object_of(const std::string& parts) {
    auto properties = json::object();
    for (auto& part : words_of(parts)) {
      if (auto colon = part.find(':'); colon != part.npos) {
        properties[part.substr(0, colon)] = of(part.substr(colon + 1));
        continue;
      }
      if (!structs_.contains(part)) throw std::invalid_argument{"named_structs() lacks " + part};
      for (auto& field : json_detail::plan_of(structs_.at(part))) properties[field.name] = of_field(field);
    }
    return {{"type", "object"}, {"properties", std::move(properties)}};
  }

  json of_field(const json_detail::field_plan& plan) {
    auto type = plan.field.getType();
    auto out = plan.time ? of("time") : plan.raw ? of("any") : plan.map ? of_map(type) : of_type(type);
    if (plan.nullable) out = nullable(std::move(out));
    if (plan.secret) out["writeOnly"] = true;
    return out;
  }

  /// A list of structs whose first field is the key, and whose second is the value.
  json of_map(capnp::Type list) {
    return map_of(of_field(json_detail::plan_of(list.asList().getStructElementType()).at(1)));
  }

  json of_type(capnp::Type type) {
    if (type.isStruct()) return of(add(type.asStruct()));
    if (type.isList()) return list_of(of_type(type.asList().getElementType()));
    if (type.isBool()) return of("bool");
    if (type.isText() || type.isData()) return of("string");
    if (type.isFloat32() || type.isFloat64()) return {{"type", "number"}};
    if (type.isVoid() || type.isAnyPointer() || type.isInterface()) return of("any");
    if (!type.isEnum()) return {{"type", "integer"}, {"format", "int64"}};
    auto out = of("string");
    for (auto each : type.asEnum().getEnumerants()) out["enum"].push_back(json_detail::name_of(each));
    return out;
  }

  std::map<std::string, capnp::StructSchema> structs_;
  std::map<std::string, std::string> shapes_;
  field_notes notes_;
  std::map<std::string, std::vector<std::string>> always_sent_;
  json used_ = json::object();
};

} // namespace troupe::openapi
