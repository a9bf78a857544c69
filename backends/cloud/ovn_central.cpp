#include "backends/cloud/ovn_central.hpp"

#include "backends/cloud/service_files.hpp"
#include "backends/storage/run_program.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

namespace troupe::cloud {
namespace {

// OVSDB's default of one second elects a new leader whenever a host is busy.
constexpr const char* election_timer = "--election-timer=4000";
constexpr const char* tool_timeout = "--timeout=10";

std::string runtime_file(std::string_view word, const char* suffix) {
  return "/run/ovn/troupe-" + std::string{word} + suffix;
}

std::string schema_file(const ovn_database& database) {
  return "/usr/share/ovn/ovn-" + std::string{database.word} + ".ovsschema";
}

std::string tls_address(const assignment& member, int port) {
  return "ssl:" + bracketed(member.host()) + ':' + std::to_string(port);
}

names with_tls(names command, const tls_files& keys) {
  command.insert(command.begin() + 1,
                 {"--private-key=" + keys.key, "--certificate=" + keys.certificate, "--ca-cert=" + keys.certificate});
  return command;
}

names server_command(const std::string& program, std::string_view word, const tls_files& keys, const names& more) {
  names out{program, "-vconsole:off", "-vsyslog:off", "--log-file=/var/log/ovn/troupe-" + std::string{word} + ".log",
            "--unixctl=" + runtime_file(word, ".ctl")};
  out.insert(out.end(), more.begin(), more.end());
  return with_tls(out, keys);
}

// Only the first of the founders creates a database, and only before it has reported the role as active.
outcome<void> create_database(const share& of, const ovn_database& database, const std::string& file) {
  auto lock = TRY(try_lock(file + ".lock"));
  auto draft = file + ".draft", own = tls_address(of.own, database.raft_port);
  TRY(remove_path(draft));
  names others;
  bool is_first = of.own.control == control_role::founding;
  for (auto& member : of.members) {
    if (member.id == of.own.id || member.control == control_role::none) continue;
    others.push_back(tls_address(member, database.raft_port));
    is_first &= member.control_serial > of.own.control_serial;
  }
  if (!is_first && others.empty()) return fail(fault::invalid, "The only copy of " + file + " is missing");
  auto content = of.own.inherits ? file + ".standalone" : schema_file(database);
  if (of.own.inherits) {
    auto former = newest_control_data(of.directory, of.own.control_serial, std::string{database.word} + ".db");
    TRY(remove_path(content));
    TRY(run_program({"ovsdb-tool", "cluster-to-standalone", content, former}, {lock.get()}));
  }
  names command{"ovsdb-tool", election_timer, "create-cluster", draft, content, own};
  if (!is_first) {
    command = {"ovsdb-tool", "join-cluster", draft, std::string{database.name}, own};
    command.insert(command.end(), others.begin(), others.end());
  }
  TRY(run_program(command, {lock.get()}));
  return publish(draft, file);
}

outcome<std::string> as_unavailable(outcome<std::string> result) {
  return result ? result : fail(fault::unavailable, result.error().message);
}

outcome<std::string> ask_server(const ovn_database& database, const std::string& verb, const names& more = {}) {
  names command{"ovs-appctl", tool_timeout, "--target=" + runtime_file(database.word, ".ctl"), verb,
                std::string{database.name}};
  command.insert(command.end(), more.begin(), more.end());
  return as_unavailable(run_program(command));
}

outcome<std::string> run_database_tool(const ovn_database& database, names words) {
  words.insert(words.begin(), {"ovn-" + std::string{database.word} + "ctl", tool_timeout, "--no-leader-only",
                               "--db=unix:" + runtime_file(database.word, ".sock")});
  return as_unavailable(run_program(words));
}

outcome<int64_t> change_number(std::string_view printed) {
  if (auto number = parse_number<int64_t>(printed)) return *number;
  return fail(fault::backend_failed, "OVN has returned no number of a change: " + std::string{printed});
}

bool has_text(const std::string& text, const std::string& part) { return text.find(part) != text.npos; }

} // namespace

std::string servers_of(const ovn_database& database, const assignments& members) {
  names out;
  for (auto& member : members)
    if (member.control != control_role::none && member.control != control_role::joining)
      out.push_back(tls_address(member, database.port));
  return joined(out, ",");
}

outcome<tls_files> write_ovn_keys(const share& of) {
  for (auto* path : {"/run/ovn", "/var/log/ovn"}) TRY(ensure_directory(path, 0755));
  tls_files out{of.directory + "/ovn.key", of.directory + "/ovn.crt"};
  TRY(ensure_file(out.key, of.secrets.key, 0600));
  TRY(ensure_file(out.certificate, of.secrets.certificate, 0644));
  return out;
}

outcome<names> prepare_database(const share& of, const ovn_database& database) {
  auto keys = TRY(write_ovn_keys(of));
  auto file = of.control_directory() + '/' + std::string{database.word} + ".db";
  if (!path_exists(file)) TRY(create_database(of, database, file));
  return server_command("/usr/sbin/ovsdb-server", database.word, keys,
                        {"--remote=pssl:" + std::to_string(database.port) + ':' + bracketed(of.own.host()),
                         "--remote=punix:" + runtime_file(database.word, ".sock"), file});
}

outcome<names> prepare_northd(const share& of) {
  auto keys = TRY(write_ovn_keys(of));
  return server_command("/usr/bin/ovn-northd", "northd", keys,
                        {"--ovnnb-db=" + servers_of(northbound_database, of.members),
                         "--ovnsb-db=" + servers_of(southbound_database, of.members)});
}

outcome<void> check_databases_joined() {
  for (auto& database : ovn_databases)
    if (auto status = TRY(ask_server(database, "cluster/status"));
        !has_text(status, "Status: cluster member") || has_text(status, "Leader: unknown"))
      return fail(fault::unavailable, "The database " + std::string{database.name} + " has no quorum with this server");
  return {};
}

outcome<void> remove_from_databases(const assignment& member) {
  outcome<void> out;
  for (auto& database : ovn_databases) {
    auto address = tls_address(member, database.raft_port);
    if (!has_text(TRY(ask_server(database, "cluster/status")), " at " + address + ')')) continue;
    TRY(ask_server(database, "cluster/kick", {address}));
    out = fail(fault::unavailable, "The database " + std::string{database.name} + " still has the server " + address);
  }
  return out;
}

outcome<void> delete_chassis(const std::string& name) {
  return run_database_tool(southbound_database, {"--if-exists", "chassis-del", name}).map([](auto&&) {});
}

outcome<void> delete_outdated_chassis(const std::string& name, const std::string& address) {
  auto known = TRY(run_database_tool(southbound_database,
                                     {"--bare", "--columns=ip", "find", "Encap", "chassis_name=\"" + name + '"'}));
  return known.empty() || known == address ? outcome<void>{} : delete_chassis(name);
}

outcome<int64_t> probe_northd() {
  TRY(run_database_tool(northbound_database, {"--wait=sb", "sync"}));
  return change_number(TRY(run_database_tool(southbound_database, {"get", "SB_Global", ".", "nb_cfg"})));
}

outcome<std::map<std::string, int64_t>> progress_of_chassis() {
  auto rows = TRY(run_database_tool(southbound_database,
                                    {"--bare", "--format=csv", "--columns=nb_cfg,name", "list", "Chassis_Private"}));
  std::map<std::string, int64_t> out;
  for (auto row : split_nonempty(rows, '\n'))
    out[std::string{row.substr(row.find(',') + 1)}] = TRY(change_number(row.substr(0, row.find(','))));
  return out;
}

outcome<bool> has_installed_schemas() {
  for (const auto& database : ovn_databases) {
    auto stored =
        TRY(as_unavailable(run_program({"ovsdb-client", tool_timeout, "--no-leader-only", "get-schema-version",
                                        "unix:" + runtime_file(database.word, ".sock"), std::string{database.name}})));
    if (stored != TRY(run_program({"ovsdb-tool", "schema-version", schema_file(database)}))) return false;
  }
  return true;
}

outcome<std::string> database_server_version() {
  return as_unavailable(run_program(
      {"ovs-appctl", tool_timeout, "--target=" + runtime_file(southbound_database.word, ".ctl"), "version"}));
}

outcome<void> convert_databases(const share& of) {
  auto keys = TRY(write_ovn_keys(of));
  for (auto& database : ovn_databases) {
    auto client = [&](const char* verb) {
      return as_unavailable(run_program(with_tls(
          {"ovsdb-client", "--timeout=120", verb, servers_of(database, of.members), schema_file(database)}, keys)));
    };
    if (TRY(client("needs-conversion")) == "yes") TRY(client("convert"));
  }
  return {};
}

} // namespace troupe::cloud
