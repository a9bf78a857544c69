#include "persist/tables.hpp"

#include "messages/resource_kinds.hpp"

#include <algorithm>
#include <stdexcept>

namespace troupe {
namespace {

constexpr table_row rows[] = {
    {table::instances, "instances", scope::cluster, true},
    {table::profiles, "profiles", scope::cluster, true},
    {table::images, "images", scope::cluster, true},
    {table::aliases, "aliases", scope::cluster, true},
    {table::pools, "pools", scope::cluster, true},
    {table::custom_volumes, "custom_volumes", scope::cluster, true},
    {table::volume_snapshots, "volume_snapshots", scope::cluster, true},
    {table::volume_backups, "volume_backups", scope::cluster, true},
    {table::networks, "networks", scope::cluster, true},
    {table::projects, "projects", scope::cluster, true},
    {table::config, "config", scope::cluster, true},
    {table::counters, "counters", scope::cluster, true},
    {table::sinks, "sinks", scope::cluster, true},
    {table::certificates, "certificates", scope::cluster, true},
    {table::snapshots, "snapshots", scope::cluster, true},
    {table::backups, "backups", scope::cluster, true},
    {table::identities, "identities", scope::cluster, true},
    {table::auth_groups, "auth_groups", scope::cluster, true},
    {table::identity_provider_groups, "identity_provider_groups", scope::cluster, true},
    {table::proposers, "proposers", scope::cluster, true},
    {table::members, "members", scope::cluster, true},
    {table::member_groups, "member_groups", scope::cluster, true},
    {table::member_parts, "member_parts", scope::cluster, true},
    {table::reports, "reports", scope::cluster, true},
    {table::invitations, "invitations", scope::cluster, true},
    {table::cluster_facts, "cluster_facts", scope::cluster, true},
    {table::leases, "leases", scope::cluster, true},
    {table::ovn, "ovn", scope::cluster, true},
    {table::cloud, "cloud", scope::cluster, true},
    {table::resource_ids, "resource_ids", scope::cluster, true},
    {table::trash, "trash", scope::cluster, true},
    {table::documents, "documents", scope::cluster, true},
    {table::former_image_volumes, "volumes", scope::cluster, true},
    {table::statuses, "statuses", scope::local, true},
    {table::image_volumes, "image_volumes", scope::local, true},
    {table::raft, "raft", scope::local, true},
    {table::own_pools, "own_pools", scope::local, true},
    {table::own_networks, "own_networks", scope::local, true},
    {table::own_images, "own_images", scope::local, true},
    {table::member_config, "member_config", scope::local, true},
    {table::operations, "operations", scope::local, true},
    {table::operation_entities, "operation_entities", scope::local, true},
    {table::operation_requests, "operation_requests", scope::local, true},
    {table::journal, "journal", scope::local, true},
    {table::history, "history", scope::local, false},
    {table::events, "events", scope::local, false},
    {table::sink_statuses, "sink_statuses", scope::local, true},
    {table::dead_letters, "dead_letters", scope::local, true},
    {table::subscriptions, "subscriptions", scope::local, true},
    {table::warnings, "warnings", scope::local, true},
    {table::network_status, "network_status", scope::local, true},
    {table::index, "index", scope::local, false},
    {table::meta, "meta", scope::local, true},
};

constexpr bool in_enum_order() {
  for (size_t i = 0; i < std::size(rows); ++i)
    if (static_cast<size_t>(rows[i].id) != i) return false;
  return std::size(rows) == static_cast<size_t>(table::meta) + 1;
}
static_assert(in_enum_order());

} // namespace

// The tables that resource kinds add are numbered after the enum's.
std::span<const table_row> all_tables() {
  static const auto all = [] {
    std::vector<table_row> out{std::begin(rows), std::end(rows)};
    for (auto& kind : resource_kinds())
      if (kind.since_format > 0)
        out.push_back({static_cast<table>(out.size()), kind.table.data(), scope::cluster, true});
    if (out.size() > tables_max) throw std::logic_error{"There are more tables than tables_max"};
    return out;
  }();
  return all;
}

const table_row& row_of(table id) { return all_tables()[static_cast<size_t>(id)]; }

std::optional<table> table_named(std::string_view name) {
  auto all = all_tables();
  auto at = std::ranges::find(all, name, &table_row::name);
  return at == all.end() ? std::nullopt : std::optional{at->id};
}

} // namespace troupe
