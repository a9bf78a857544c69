#include "cli/migrate/run_migrate.hpp"

#include "cli/base/child.hpp"
#include "cli/base/interrupt.hpp"
#include "cli/base/questions.hpp"
#include "cli/base/self_signed.hpp"
#include "cli/http/tls_connection.hpp"
#include "cli/list/text.hpp"
#include "cli/migrate/passes.hpp"
#include "cli/remote/configuration.hpp"
#include "cli/remote/join_token.hpp"
#include "cli/remote/runs.hpp"
#include "messages/try.hpp"
#include "runtime/base/sha256.hpp"
#include "runtime/base/text.hpp"

#include <filesystem>
#include <iostream>
#include <sys/stat.h>

namespace troupe {
namespace {

constexpr const char* token_remote = "server";

outcome<migration_source> describe_kind_of_source(const invocation& call) {
  namespace fs = std::filesystem;
  auto& given = call.text("SOURCE");
  auto extension = lower(fs::path{given}.extension().string());
  if (given.starts_with("lxc:")) {
    fs::path place = given.find('/') == given.npos ? "/var/lib/lxc/" + given.substr(4) : given.substr(4);
    return describe_lxc(fs::is_directory(place) ? place / "config" : place, call.text("--rootfs"));
  }
  if (!fs::exists(given)) return fail(fault::not_found, "The source " + given + " does not exist");
  if (fs::equivalent(given, "/")) return describe_host(call.flag("--vm"));
  if (fs::is_directory(given) && fs::exists(given + "/config") && fs::is_directory(given + "/rootfs"))
    return fail(fault::invalid,
                given + " is the directory of an LXC container; give it as lxc:" + fs::absolute(given).string());
  if (fs::is_directory(given)) return describe_directory(given);
  if (extension == ".ova" || extension == ".ovf") return describe_appliance(given);
  if (extension == ".vmx") return describe_vmx(given);
  migration_source out{.is_live = fs::is_block_file(given)};
  out.disks.push_back(TRY(open_source_disk(given)));
  return out;
}

outcome<migration_source> describe_source(const invocation& call) {
  auto out = TRY(describe_kind_of_source(call));
  if (out.tree && (call.flag("--vm") || !call.all("--disk").empty()))
    return call.misuse(
        "A directory or an LXC container has no kernel and no boot loader, so it can only become a container");
  if (!out.tree && !call.all("--exclude").empty())
    return call.misuse("A VM gets whole disks, so nothing can be excluded");
  for (auto& given : call.all("--exclude")) {
    std::string path{trimmed(std::filesystem::path{given}.lexically_normal().string(), "/")};
    auto found = std::filesystem::symlink_status(out.tree->root + '/' + path);
    if (path.empty() || !std::filesystem::exists(found))
      return call.misuse("--exclude: the source has no " + given + " below its root");
    out.tree->left_out[path] = std::filesystem::is_directory(found);
  }
  if (out.tree) return out;
  for (auto& path : call.all("--disk")) out.disks.push_back(TRY(open_source_disk(path)));
  auto mode = TRY(boot_mode_of_disk(*out.disks[0].blocks));
  if (!mode) out.notes.push_back("The first disk has no partition table, so the VM may not boot");
  out.config.emplace("boot.mode", mode.value_or("uefi-nosecureboot"));
  return out;
}

// The key is kept in memory, so that it is not copied into the instance. It lasts until the migration is complete.
outcome<std::string> join_by_token(const invocation& call) {
  auto token = read_join_token(call.text("--token"));
  if (!token) return call.misuse("--token expects the output of: troupe config trust add --name NAME");
  auto directory = "/dev/shm/troupe-migrate-" + std::to_string(geteuid()) + '-' +
                   sha256_hex(token->fingerprint + call.text("INSTANCE")).substr(0, 12);
  struct stat facts {};
  mkdir(directory.c_str(), 0700);
  if (lstat(directory.c_str(), &facts) != 0 || facts.st_uid != geteuid() || facts.st_mode != (S_IFDIR | 0700))
    return fail(fault::forbidden, "Cannot create the private directory " + directory);
  setenv("LXD_CONF", directory.c_str(), 1);
  if (auto known = find_remote(call, std::string{token_remote} + ':'); known && known->on.at.get("/1.0/profiles"))
    return directory;
  std::filesystem::remove(directory + "/config.yml");
  invocation addition{.values = {{"REMOTE", token_remote},
                                 {"ADDRESS", call.text("--token")},
                                 {"--protocol", "lxd"},
                                 {"--project", call.text("--project")}}};
  return run_remote_add(addition).map([&] { return directory; });
}

void leave_server(const remote& on, const std::string& directory) {
  auto fingerprint = fingerprint_of_file(directory + "/client.crt");
  if (!on.at.change("DELETE", "/1.0/certificates/" + fingerprint, nullptr))
    std::cerr << "The server still lists this client, whose key is deleted: troupe config trust remove "
              << fingerprint.substr(0, 12) << '\n';
  std::filesystem::remove_all(directory);
}

outcome<void> confirm_step(const invocation& call, const std::string& question) {
  if (call.flag("--yes") || !isatty(STDIN_FILENO) || TRY(questions{std::cin, std::cout}.yes_no(question, true)))
    return {};
  return fail(fault::cancelled, "The migration is paused. Run the same command again to resume");
}

outcome<void> prepare_final_pass(const invocation& call, const interrupt& stop) {
  if (!call.flag("--before-final")) return {};
  auto done = TRY(run_child({{"sh", "-c", call.text("--before-final")}}, stop));
  if (done.exit_code == 0) return {};
  return fail(fault::backend_failed, "The command of --before-final failed: " + std::string{trimmed(done.last_errors)});
}

// A signal must end a question as usual, and a pass in order.
outcome<void> copy_source(const invocation& call, migration_source& from, target_instance& to) {
  auto plain = to.on;
  migration_passes passes{from, to, static_cast<int>(TRY(call.number("--retry", 600)))};
  auto interruptible = [&](const std::function<outcome<void>(const interrupt&)>& work) {
    interrupt stop;
    to.on = plain.until(stop);
    auto done = work(stop);
    to.on = plain;
    return done;
  };
  TRY(interruptible([&](auto&) { return passes.precopy(); }));
  if (call.text("--until") == "copied") return {};
  if (from.is_live && !call.flag("--before-final"))
    TRY(confirm_step(call, "Stop the services on the source. Run the final pass now?"));
  TRY(interruptible(
      [&](auto& stop) { return prepare_final_pass(call, stop).and_then([&] { return passes.finish(); }); }));
  return call.flag("--no-compare") ? outcome<void>{} : interruptible([&](auto&) { return passes.compare(); });
}

} // namespace

outcome<void> run_migrate(const invocation& call) {
  auto from = TRY(describe_source(call));
  auto key_directory = TRY(call.flag("--token") ? join_by_token(call) : std::string{});
  auto where =
      TRY(find_remote(call, (key_directory.empty() ? "" : std::string{token_remote} + ':') + call.text("INSTANCE")));
  if (!TRY(where.on.at.get("/1.0")).contains("/environment/troupe_version"_json_pointer))
    return fail(fault::unsupported, "The server is not Troupe, or does not trust this client");
  auto& given = call.text("SOURCE");
  auto source_id = host_name() + ':' +
                   (given.starts_with("lxc:") ? given : std::filesystem::canonical(given).string()) +
                   (from.tree ? "" : " (disks)");
  auto to = TRY(target_instance::find_or_create(call, where, from, source_id));
  bool is_dry = call.flag("--dry-run");
  if (is_dry)
    std::cout << (to.is_new ? "Would create the " : "Would resume the ");
  else
    std::cout << (to.is_new ? "Created the " : "Resuming the ");
  std::cout << (from.tree ? "container " : "VM ") << to.name << '\n';
  for (const auto& setting : to.planned) std::cout << "  " << printable(setting) << '\n';
  for (auto& note : from.notes) std::cout << "Note: " << printable(note) << '\n';
  std::cout.flush();
  if (is_dry) return {};
  if (call.text("--until") != "created") {
    if (to.is_new) TRY(confirm_step(call, "You can change its configuration on the server now. Start the copy?"));
    TRY(copy_source(call, from, to));
  }
  if (call.flag("--until")) return std::cout << "Run the command again without --until to go on\n", outcome<void>{};
  TRY(to.complete(from));
  if (!key_directory.empty()) leave_server(to.on, key_directory);
  std::cout << "Migrated. Shut the source down, and then run on the server: troupe start " << to.name << '\n';
  return {};
}

} // namespace troupe
