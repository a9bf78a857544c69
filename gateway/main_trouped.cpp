#include "actors/cloud/member_share.hpp"
#include "actors/cluster/lease.hpp"
#include "actors/cluster/members.hpp"
#include "actors/cluster/membership.hpp"
#include "actors/cluster/shutdown_evacuation.hpp"
#include "actors/daemon/restored_database.hpp"
#include "actors/devices/hardware.hpp"
#include "actors/events/event_log.hpp"
#include "actors/instances/adoption.hpp"
#include "actors/instances/instances.hpp"
#include "actors/instances/lxcfs.hpp"
#include "actors/messaging/commit.hpp"
#include "actors/messaging/pool_drivers.hpp"
#include "actors/messaging/stall_watch.hpp"
#include "actors/messaging/warnings.hpp"
#include "actors/networks/host_watch.hpp"
#include "actors/operations/operations.hpp"
#include "actors/storage/server_files.hpp"
#include "actors/store/database.hpp"
#include "backends/host/subordinate_ids.hpp"
#include "backends/image/image_store.hpp"
#include "backends/instance/lxc/lxc_driver.hpp"
#include "backends/instance/lxcfs_follower.hpp"
#include "backends/instance/qemu/qemu_driver.hpp"
#include "gateway/acme/acme.hpp"
#include "gateway/bus_door.hpp"
#include "gateway/cluster/cluster_door.hpp"
#include "gateway/cluster/entering.hpp"
#include "gateway/doors.hpp"
#include "gateway/guest_api/guest_door.hpp"
#include "gateway/guest_api/syscall_door.hpp"
#include "gateway/host_clearing.hpp"
#include "gateway/migration/job_peers.hpp"
#include "gateway/migration/transfers.hpp"
#include "gateway/rest_door.hpp"
#include "gateway/supervision_tree.hpp"
#include "gateway/trust/tls_listeners.hpp"
#include "gateway/views/instance_view.hpp"
#include "net/network_driver.hpp"
#include "runtime/config.hpp"
#include "runtime/limits.hpp"
#include "runtime/memory.hpp"
#include "runtime/notify.hpp"
#include "runtime/state_dir.hpp"

#include <algorithm>
#include <atomic>
#include <caf/actor_system_config.hpp>
#include <caf/event_based_actor.hpp>
#include <caf/scoped_actor.hpp>
#include <csignal>
#include <filesystem>
#include <grp.h>
#include <iostream>
#include <optional>
#include <sys/stat.h>

// The daemon: reads like a list of its parts, from the ground up.

using namespace troupe;

namespace {

constexpr size_t blocking_threads_max = 24;

std::string host_name() {
  char name[256] = {};
  gethostname(name, sizeof name - 1);
  return name;
}

std::function<void(const outcome<void>&)> tell_of_disk(services& with) {
  return [&with](const outcome<void>& done) {
    if (done) return resolve_warning(with, warnings::database_stuck, "", "/1.0");
    log().error("{}; changes are kept in the log until it is full", done.error().message);
    raise_warning(with, warnings::database_stuck, "", "/1.0", done.error().message);
  };
}

/// The sockets, and what the supervision tree needs. It ends before the actor system: its work answers to actors.
struct equipment {
  explicit equipment(services& with)
      : listeners{with}, guests{with}, syscalls{with},
        migrations{with}, tree{with,
                               {[this, &with](auto* self) { return doors(self, with, listeners, guests, migrations); },
                                [this, &with](auto* self) { return acme_actor(self, with, listeners); },
                                std::bind_front(found_cluster, std::ref(listeners))}} {}
  tls_listeners listeners;
  guest_door guests;
  syscall_door syscalls;
  transfers migrations;
  supervision_tree tree;
};

// Returns when every part can be asked for: nobody is let in before.
void wait_for_the_parts(caf::actor_system& system, const caf::actor& root) {
  caf::scoped_actor asks{system};
  auto find = [&](const caf::actor& below, std::string id) {
    caf::actor found;
    asks->request(below, caf::infinite, caf::get_atom::value, std::move(id))
        .receive([&](const caf::actor& it) { found = it; }, [](const caf::error&) {});
    return found;
  };
  if (auto all = find(root, "parts")) find(all, "bus_door");
}

void stop_instances(services& with) {
  auto why = ask_and_wait(with.system, with.find(role::instances), stop_waves{}).problem();
  if (why) log().error("{}", why->message);
}

// SIGTERM, SIGINT, SIGHUP and SIGPWR arrive here and nowhere else; returns when one of them ends the daemon. SIGHUP:
// the files of certificates are read anew. SIGPWR: the host goes down, and the instances before it.
void wait_for_the_end(const sigset_t& signals, equipment& has, services& with) {
  int number = 0;
  for (sigwait(&signals, &number); number == SIGHUP; sigwait(&signals, &number)) {
    auto done = has.listeners.reload();
    done ? log().info("The certificates were reloaded")
         : log().error("{}; keeping the old certificates", done.error().message);
  }
  if (number == SIGPWR) {
    ask_and_wait(with.system, with.find(role::moves), host_shuts_down{});
    log().info("The host is shutting down: stopping instances");
    stop_instances(with);
    return cloud::stop_services_with_host(has.tree.cloud);
  }
  ask_and_wait(with.system, with.find(role::lease), extend_lease{});
  *with.is_stopping = true;
  log().info("Signal {}: stopping; instances keep running", number);
}

/// The members of the group may use the sockets as root does.
outcome<void> open_to_group(const std::string& name, std::initializer_list<std::string> sockets) {
  if (name.empty()) return {};
  auto* group = getgrnam(name.c_str());
  if (!group) return fail(fault::invalid, "There is no group \"" + name + '"');
  for (auto& socket : sockets)
    if (lchown(socket.c_str(), 0, group->gr_gid) != 0 || chmod(socket.c_str(), 0660) != 0)
      return fail_errno(errno, "Cannot change the group of " + socket + " to " + name);
  return {};
}

/// LXD's clients expect a file named unix.socket, so this socket has a directory of its own.
outcome<void> open_to_users(rest_door& door, const state_dir& dir, const std::string& group) {
  auto directory = dir.path + "/user", socket = directory + "/unix.socket";
  mkdir(directory.c_str(), 0711);
  if (chmod(directory.c_str(), 0711) != 0) return fail_errno(errno, "Cannot create " + directory);
  return door.listen_for_users(socket).and_then([&] { return open_to_group(group, {socket}); });
}

outcome<void> run(const daemon_config& config, const sigset_t& signals) {
  auto dir = prepare_state_dir(config.directory);
  if (!dir) return tl::unexpected{dir.error()};
  open_log(dir->logs + "/troupe.log", config.debug);
  static_cast<void>(raise_open_files());
  auto programs = std::filesystem::read_symlink("/proc/self/exe").parent_path().string();
  lxc_place of_containers{programs + "/troupe-lxc", dir->lxc, "troupe-" + dir->id, config.lxcfs};
  auto containers = make_lxc_driver(of_containers);
  auto machines = make_qemu_driver(
      {programs + "/troupe-qemu", dir->machines, "troupe-" + dir->id, programs + "/troupe-agent", of_containers.cpus});
  if (config.clear_host && !std::filesystem::exists(dir->database + "/cluster.mdb"))
    return clear_host_by_traces(*dir, *containers, *machines);
  auto lost = look_for_losses(dir->database);
  auto db = open_database(dir->path, host_name());
  if (!db && config.clear_host) {
    log().error("{}", db.error().message);
    return clear_host_by_traces(*dir, *containers, *machines);
  }
  if (!db) return tl::unexpected{db.error()};
  if (auto known = check_own_place((*db)->read()); !known)
    return config.clear_host ? clear_host_by_traces(*dir, *containers, *machines) : known;
  if (auto done = make_first_records(**db); !done) return done;

  image_store image_files{dir->images, programs + "/troupe-unpack"};
  blocking_pool blocking{blocking_threads_max, keyed_limits{.threads = 1024}};
  loop io{"io"};
  host_watch kernel{io, blocking};

  caf::actor_system_config actor_config;
  // A fiber must stay on its thread, because compilers keep the addresses of thread-local variables across calls.
  actor_config.set("scheduler.max-threads", size_t{1});
  actor_config.set("scheduler.policy", caf::atom("sharing")); // the default, work stealing, polls when idle
  caf::actor_system system{actor_config};
  services with{system,    io,          blocking,        **db,        *containers,
                *machines, image_files, std::move(*dir), host_name(), subordinate_ids(read_id_facts())};
  with.network_drivers = find_network_driver;
  with.kernel = &kernel;
  image_files.locate_with([&with] { return locate_files(with, images_volume_key); });
  machines->listen([&with](const machine_news& told) { post(with.find(role::instances), vm_event{told}); });

  auto outdated = config.clear_host ? std::vector<std::string>{} : reconcile_restored_database(with);
  if (!outdated) return tl::unexpected{outdated.error()};
  auto found = adopt_running_instances(with);
  release_unused_hardware(with.dir, *containers, *machines);

  equipment has{with};
  *with.is_stopping = config.clear_host;
  auto cluster = config.clear_host ? nullptr : cluster_door::open(with, [&with] { return measure_running(with); });
  auto root = has.tree.start();
  std::atomic<bool> gave_up = false; // it fails too often to go on: better a new process than half a daemon
  root->attach_functor([&gave_up](const caf::error& why) {
    if (why == caf::exit_reason::user_shutdown) return;
    gave_up = true;
    kill(getpid(), SIGTERM);
  });
  wait_for_the_parts(system, root);
  (*db)->watch_disk(tell_of_disk(with));
  tell_of_losses(with, lost, found);
  warn_of_removed_records(with, *outdated);
  lxcfs_follower::of(*containers)->follow_lxcfs(tell_of_lxcfs(with));
  outcome<void> listening;
  std::optional<rest_door> rest;  // outlives the blocking work of its requests
  std::optional<job_peers> peers; // and that of the jobs
  if (config.clear_host) {
    log().info("Stopping all instances, and removing networks and mounts from the host");
    stop_instances(with);
    has.guests.stop();
    has.migrations.stop();
    (*db)->watch_disk(nullptr);
  } else {
    stall_watch stalls{with};
    auto& door = rest.emplace(with, has.listeners, has.migrations);
    bus_door bus{door.context(), [&door](const std::string& user, int64_t until) { door.trusts(user, until); }};
    has.guests.open_for_running(!found.unknown.empty());
    door.open(has.tree.api);
    has.tree.jobs.peers = &peers.emplace(door.context());
    listening = bus.listen(with.dir.bus_socket);
    if (listening) has.listeners.apply();
    if (listening) listening = door.listen(with.dir.unix_socket);
    if (listening) listening = open_to_group(config.group, {with.dir.unix_socket, with.dir.bus_socket});
    if (listening && !config.user_group.empty()) listening = open_to_users(door, with.dir, config.user_group);
    if (listening) {
      observe_log([&with](int level, std::string_view text) {
        if (auto events = with.find(role::events)) post(events, log_line{level, std::string{text}});
      });
      if (auto former = has.listeners.serve_former_socket(); !former) log().error("{}", former.error().message);
      log().info("Serving {}", with.dir.unix_socket);
      notify_ready();
      post(with.find(role::instances), start_waves{});
      drop_start_pages();
      wait_for_the_end(signals, has, with);
      notify_stopping();
      if (with.cluster->now().self != 0) ask_and_wait(system, with.find(role::members), give_up_vote{});
    }
    *with.is_stopping = true;
    has.tree.api.close();
    door.stop_listening();
    cluster->close();
    bus.stop_listening();
    has.guests.stop();
    has.migrations.stop();
    observe_log(nullptr);
    (*db)->watch_disk(nullptr);
  }
  if (rest) rest->close();
  lxcfs_follower::of(*containers)->follow_lxcfs({});
  caf::anon_send_exit(root, caf::exit_reason::user_shutdown);
  caf::scoped_actor { system } -> wait_for(root);
  with.forget_all(); // the directory's handles keep dead actors, and the store's thread, in memory
  root = nullptr;
  system.await_all_actors_done();
  has.tree.api.close(); // for a call that came after the first closing
  for (auto& threads : {with.probes, with.exports, with.long_work, with.urgent}) threads->finish();
  with.pools->finish();
  blocking.finish(); // its work uses the services, and would keep the mounts of clear_host busy
  auto ended = config.clear_host && !gave_up ? clear_host(with) : listening;
  if (listening && gave_up) return fail(fault::internal, "The daemon's top-level actors fail too often");
  return ended;
}

} // namespace

int main(int argc, char** argv) {
  keep_given_sockets();
  tune_allocator();
  sigset_t signals;
  sigemptyset(&signals);
  sigaddset(&signals, SIGTERM);
  sigaddset(&signals, SIGINT);
  sigaddset(&signals, SIGHUP);
  sigaddset(&signals, SIGPWR);
  pthread_sigmask(SIG_BLOCK, &signals, nullptr); // before any thread: all inherit it
  auto config = parse_command_line(argc, argv);
  if (!config) {
    std::cerr << "Error: " << config.error().message << '\n';
    return 2;
  }
  if (!config->say.empty()) {
    std::cout << config->say;
    return 0;
  }
  if (config->clear_host) pthread_sigmask(SIG_UNBLOCK, &signals, nullptr); // nobody waits for them: they end it
  std::error_code none;
  if (config->clear_host && !std::filesystem::exists(config->directory + "/lock", none)) return 0; // nothing is there
  if (auto done = run(*config, signals); !done) {
    std::cerr << "Error: " << done.error().message << '\n';
    return 1;
  }
  return 0;
}
