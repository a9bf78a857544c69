#include "cli/usage/command_tree.hpp"

#include "cli/apply/commands.hpp"
#include "cli/cloud/runs.hpp"
#include "cli/cluster/runs.hpp"
#include "cli/instances/runs.hpp"
#include "cli/jobs/commands.hpp"
#include "cli/remote/runs.hpp"
#include "cli/resources/bucket_commands.hpp"
#include "cli/resources/metadata_commands.hpp"
#include "cli/resources/standard_commands.hpp"
#include "cli/trash/commands.hpp"
#include "cli/usage/runs.hpp"
#include "cli/warnings/commands.hpp"

#include <algorithm>

namespace troupe {
namespace {

struct short_word {
  std::string_view typed, meant;
};
constexpr short_word short_words[] = {
    {"ls", "list"},   {"rm", "delete"}, {"rm", "remove"},          {"mv", "move"},
    {"mv", "rename"}, {"cp", "copy"},   {"set-default", "switch"}, {"ack", "acknowledge"}};

struct group_line {
  std::string_view path, summary;
};
constexpr group_line group_lines[] = {
    {"alias", "Manage command aliases"},
    {"auth", "Manage groups, identities and permissions"},
    {"auth group", "Manage authorization groups"},
    {"auth group permission", "Manage the permissions of a group"},
    {"auth identity", "Manage identities"},
    {"auth identity group", "Manage the groups of an identity"},
    {"auth identity token", "Issue and revoke the token of a bearer identity"},
    {"auth identity-provider-group", "Map identity provider groups to local groups"},
    {"auth identity-provider-group group", "Manage the groups of a mapping"},
    {"auth permission", "List the available permissions"},
    {"backup", "List and restore the backups of a job"},
    {"bus", "Call and describe the message bus"},
    {"cloud", "Set up and run a cluster with Ceph and OVN"},
    {"cloud disk", "Add, remove and replace the disks of Ceph"},
    {"cloud maintenance", "Take a member out of service, and bring it back"},
    {"cloud service", "Add services to the cloud"},
    {"cluster", "Set up a cluster and manage its members"},
    {"cluster group", "Manage cluster groups, which instances can be placed on"},
    {"cluster role", "Manage the roles of a member"},
    {"config", "Configure instances, the server and trusted clients"},
    {"config device", "Manage disks, NICs and other devices of an instance"},
    {"config metadata", "Manage the image metadata of an instance"},
    {"config template", "Manage the file templates of an instance"},
    {"config trust", "Manage trusted clients"},
    {"document", "List, release and revert applied documents"},
    {"file", "Download, upload, edit, mount and delete files in instances"},
    {"image", "List, copy, build, import and serve images"},
    {"image alias", "Manage image aliases"},
    {"network acl rule", "Manage the rules of an ACL"},
    {"network forward port", "Manage the ports of a forward"},
    {"network load-balancer backend", "Manage the backends of a load balancer"},
    {"network load-balancer port", "Manage the ports of a load balancer"},
    {"network zone record entry", "Manage the entries of a record"},
    {"operation", "List, follow, wait for and cancel operations"},
    {"placement", "Explain the placement of new instances in a cluster"},
    {"profile", "Manage profiles: configuration and devices that instances share"},
    {"profile device", "Manage the devices of a profile"},
    {"project", "Manage projects, which separate the resources of different users"},
    {"remote", "Manage remote servers"},
    {"retention", "Preview and apply the retention of scheduled snapshots"},
    {"sink", "Manage sinks, which receive the server's events"},
    {"snapshot", "Manage instance snapshots"},
    {"storage", "Manage storage pools and volumes"},
    {"storage volume", "Manage storage volumes"},
    {"storage volume file", "Download, upload, edit, mount and delete files in custom volumes"},
    {"subscription", "Manage durable subscriptions of the event log"},
    {"trash", "Restore deleted instances and volumes"},
    {"warning", "List, acknowledge and delete warnings"},
};

std::string below(const std::string& path, std::string_view word) {
  return path.empty() ? std::string{word} : path + " " + std::string{word};
}

bool exists(const std::string& path, const command*& row) {
  row = nullptr;
  bool found = false;
  for (auto& each : commands()) {
    std::string_view name = each.name;
    if (name == path) {
      row = &each;
      return true;
    }
    found = found || (name.starts_with(path) && name[path.size()] == ' ');
  }
  return found;
}

} // namespace

std::span<const section> sections() {
  static const auto resources = [] {
    std::vector<command> written{resource_commands().begin(), resource_commands().end()};
    std::ranges::copy(metadata_commands(), std::back_inserter(written));
    std::ranges::copy(network_commands(), std::back_inserter(written));
    std::ranges::copy(volume_file_commands(), std::back_inserter(written));
    std::ranges::copy(bucket_commands(), std::back_inserter(written));
    std::ranges::copy(job_commands(), std::back_inserter(written));
    auto rows = with_standard_commands(written, command_kinds());
    for (auto other : {server_commands(), cluster_commands()})
      std::erase_if(rows,
                    [&](auto& row) { return std::ranges::count(other, std::string_view{row.name}, &command::name); });
    return rows;
  }();
  static const auto of_server = [] {
    std::vector<command> rows{server_commands().begin(), server_commands().end()};
    std::ranges::copy(warning_commands(), std::back_inserter(rows));
    return rows;
  }();
  static const auto of_undo = [] {
    std::vector<command> rows{apply_commands().begin(), apply_commands().end()};
    std::ranges::copy(trash_commands(), std::back_inserter(rows));
    return rows;
  }();
  static const section all[] = {
      {"Instances", instance_commands()}, {"Images, networks, storage and settings", resources},
      {"Documents and undo", of_undo},    {"The server", of_server},
      {"Clusters", cluster_commands()},   {"Clouds", cloud_commands()},
      {"This client", remote_commands()}, {"", usage_commands()}};
  return all;
}

std::span<const command> commands() {
  static const auto all = [] {
    std::vector<command> rows;
    for (auto& part : sections()) rows.insert(rows.end(), part.rows.begin(), part.rows.end());
    return rows;
  }();
  return all;
}

bool go_down(tree_place& at, const std::string& word) {
  if (word.empty() || word.find(' ') != std::string::npos) return false;
  auto try_word = [&](std::string_view each) {
    const command* row = nullptr;
    auto path = below(at.path, each);
    if (!exists(path, row)) return false;
    at = {path, row};
    return true;
  };
  if (try_word(word)) return true;
  return std::any_of(std::begin(short_words), std::end(short_words),
                     [&](const short_word& each) { return each.typed == word && try_word(each.meant); });
}

std::vector<tree_word> words_below(const std::string& path) {
  std::vector<tree_word> out;
  auto begin = path.empty() ? 0 : path.size() + 1;
  for (auto& row : commands()) {
    std::string name = row.name;
    if (name.size() <= begin || (begin > 0 && !name.starts_with(path + " "))) continue;
    auto end = name.find(' ', begin);
    auto word = name.substr(begin, end == std::string::npos ? end : end - begin);
    if (word.starts_with('_') || std::any_of(out.begin(), out.end(), [&](auto& each) { return each.word == word; }))
      continue;
    auto* own = end == std::string::npos ? &row : nullptr;
    out.push_back({word, own ? row.summary : group_summary(name.substr(0, end)), own});
  }
  return out;
}

std::string group_summary(const std::string& path) {
  for (auto& each : group_lines)
    if (each.path == path) return std::string{each.summary};
  for (auto* kind : command_kinds())
    if (kind->command == path) return "Manage " + kind->noun() + "s";
  std::string verbs;
  for (auto& each : words_below(path)) verbs += (verbs.empty() ? "" : ", ") + each.word;
  if (!verbs.empty()) verbs[0] = static_cast<char>(std::toupper(static_cast<unsigned char>(verbs[0])));
  return verbs;
}

} // namespace troupe
