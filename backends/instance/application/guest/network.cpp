#include "backends/instance/application/guest/network.hpp"

#include "backends/instance/application/guest/dhcp_client.hpp"
#include "backends/instance/application/guest/dns_relay.hpp"
#include "backends/instance/application/launch_paths.hpp"
#include "messages/config_map.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/text.hpp"

#include <csignal>
#include <filesystem>
#include <set>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <thread>

namespace troupe::launch {
namespace {

using launch_reader = schema::ApplicationLaunch::Reader;

constexpr std::chrono::seconds first_lease_patience{20};

// A file that a disk device provides stays as it is. One with the right content is not written, so a full disk does not
// prevent the start.
outcome<void> write_to_etc(const std::string& name, const std::string& content) {
  const auto path = "/etc/" + name;
  mkdir("/etc", 0755);
  if (struct stat facts{}; lstat(path.c_str(), &facts) == 0 && S_ISREG(facts.st_mode) &&
                           facts.st_size == std::ssize(content) && read_whole_file(path) == content)
    return {};
  if (unlink(path.c_str()) != 0 && (errno == EBUSY || errno == EROFS)) return {};
  const unique_fd file{open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0644)};
  return file ? write_all(file.get(), content, path) : fail_errno(errno, "Cannot create " + path);
}

outcome<void> write_hosts(launch_reader what, const std::vector<dhcp_reply>& leases) {
  auto content = "127.0.0.1\tlocalhost\n::1\tlocalhost ip6-localhost ip6-loopback\n" +
                 (leases.empty() ? "127.0.1.1" : address_text(leases[0].address)) + '\t' + text(what.getHostname()) +
                 '\n';
  for (const auto& entry : to_vector(what.getHosts())) {
    auto name = entry.substr(0, entry.find('=')), address = entry.substr(entry.find('=') + 1);
    if (address == "host-gateway" && (leases.empty() || leases[0].router == 0))
      return fail(fault::invalid, "oci.hosts: the container has no gateway for " + name);
    content.append(address == "host-gateway" ? address_text(leases[0].router) : address).append("\t").append(name) +=
        '\n';
  }
  return write_to_etc("hosts", content);
}

template <class Item>
void add_new(std::vector<Item>& to, const Item& item) {
  if (std::ranges::count(to, item) == 0) to.push_back(item);
}

outcome<void> set_up_resolver(launch_reader what, const std::vector<dhcp_reply>& leases) {
  auto servers = to_vector(what.getNameservers()), search = to_vector(what.getSearch());
  const bool has_servers = !servers.empty(), has_search = !search.empty();
  std::vector<uint32_t> of_networks;
  for (const auto& lease : leases) {
    if (!has_search)
      for (const auto& domain : lease.search) add_new(search, domain);
    if (has_servers || lease.nameservers.empty()) continue;
    add_new(of_networks, lease.nameservers.front());
    for (auto server : lease.nameservers) add_new(servers, address_text(server));
  }
  if (of_networks.size() > 1) {
    TRY(start_dns_relay(of_networks));
    servers.insert(servers.begin(), address_text(dns_relay_address));
  }
  std::string content = search.empty() ? "" : "search " + joined(search, " ") + '\n';
  for (const auto& server : servers) content += "nameserver " + server + '\n';
  return write_to_etc("resolv.conf", content);
}

class network_keeper {
public:
  explicit network_keeper(launch_reader what) : what_{what} {}

  outcome<void> start() {
    if (!changes_) return fail_errno(errno, "Cannot watch the container's NICs");
    std::vector<dhcp_reply> leases;
    for (const auto& nic : nics_) {
      auto client = client_for(nic);
      leases.push_back(TRY(client.acquire(first_lease_patience)));
      keep(std::move(client));
    }
    TRY(write_to_etc("hostname", text(what_.getHostname()) + '\n'));
    TRY(write_hosts(what_, leases));
    return set_up_resolver(what_, leases);
  }

  /// A change of a NIC's options can replace its interface. Other names are the application's own interfaces.
  void serve_new_nics() {
    const auto others = to_vector(what_.getOtherNics());
    for (char event = 0; recv(changes_.get(), &event, 1, 0) >= 0 || errno == ENOBUFS || errno == EINTR;)
      for (const auto& entry : std::filesystem::directory_iterator{"/sys/class/net"}) {
        const std::string nic = entry.path().filename();
        const bool is_usual = nic.starts_with("eth") && parse_number<unsigned>(nic.substr(3));
        if (std::ranges::count(nics_, nic) > 0 || (is_usual && std::ranges::count(others, nic) == 0))
          keep(client_for(nic));
      }
  }

private:
  dhcp_client client_for(const std::string& nic) const {
    return {nic, text(what_.getHostname()), static_cast<short>(1 + (std::ranges::find(nics_, nic) - nics_.begin()))};
  }

  void keep(dhcp_client client) {
    if (client.index() != 0 && served_.insert(client.index()).second)
      std::thread{&dhcp_client::keep, std::move(client)}.detach();
  }

  launch_reader what_;
  const std::vector<std::string> nics_ = to_vector(what_.getDhcpNics());
  unique_fd changes_ = watch_links();
  std::set<unsigned> served_;
};

[[noreturn]] void run_keeper(launch_reader what, int report) {
  dup2(report, STDOUT_FILENO);
  closefrom(STDERR_FILENO + 1);
  setsid();
  prctl(PR_SET_NAME, "troupe-network");
  for (int number : {SIGHUP, SIGINT, SIGQUIT, SIGUSR1, SIGUSR2}) std::signal(number, SIG_IGN); // sent to all processes
  network_keeper keeper{what};
  auto started = keeper.start();
  auto reported = write_all(STDOUT_FILENO, started ? std::string{ready_mark} : started.error().message, "the report");
  close(STDOUT_FILENO);
  if (started && reported) keeper.serve_new_nics();
  _exit(1);
}

} // namespace

outcome<void> start_network(launch_reader what) {
  auto report = TRY(make_pipe());
  const pid_t keeper = fork();
  if (keeper < 0) return fail_errno(errno, "Cannot start the container's DHCP client");
  if (keeper == 0) run_keeper(what, report.write.get());
  report.write.reset();
  auto said = TRY(read_all(report.read.get(), "the report of the DHCP client"));
  if (said == std::string{ready_mark}) return {};
  return fail(fault::backend_failed, said.empty() ? "The container's DHCP client has ended" : said);
}

} // namespace troupe::launch
