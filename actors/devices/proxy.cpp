#include "actors/config/application.hpp"
#include "actors/devices/host_device.hpp"
#include "net/proxy_address.hpp"
#include "runtime/process.hpp"

#include <array>
#include <fcntl.h>
#include <filesystem>
#include <unistd.h>

namespace troupe {
namespace {

constexpr value_form proxy_endpoint{"string", "an address like tcp:127.0.0.1:80",
                                    [](std::string_view v) { return parse_endpoint(v).has_value(); }};

constexpr device_kind_spec proxy_kinds[] = {
    {"proxy", "restricted.devices.proxy", "Forwards connections between the host and the instance"},
};

// clang-format off
constexpr config_key proxy_options[] = {
    {"bind", forms::text, "host", "The side that listens", {.choices = "host container guest instance"}},
    {"connect", proxy_endpoint, "", "Address to connect to, on the other side. In an application container, 0.0.0.0 is its first NIC", {.required = true}},
    {"gid", forms::whole, "0", "Group of a listening unix socket"},
    {"listen", proxy_endpoint, "", "Address to listen on", {.required = true}},
    {"mode", forms::mode, "0644", "Mode of a listening unix socket"},
    {"nat", forms::boolean, "false", "Forward by NAT, which keeps the client's address"},
    {"proxy_protocol", forms::boolean, "false", "Send the client's address in a PROXY protocol header"},
    {"security.gid", forms::whole, "0", "Group that the forwarder runs as"},
    {"security.uid", forms::whole, "0", "User that the forwarder runs as"},
    {"uid", forms::whole, "0", "Owner of a listening unix socket"},
};
// clang-format on

outcome<void> check_nat(const device_ref& it, const proxy_address& listen, const proxy_address& connect) {
  if (option_of(it.config, "bind") != "host") return it.bad("\"nat\" needs \"bind\" host");
  if (listen.is_unix() || listen.what != connect.what) return it.bad("\"nat\" needs the same protocol on both sides");
  if (it.is("proxy_protocol")) return it.bad("\"nat\" excludes \"proxy_protocol\"");
  return {};
}

std::vector<std::string> proxy_command(const host_device& it) {
  auto option = [&](std::string_view key) { return std::string{option_of(it.config, key)}; };
  auto& who = it.change.who;
  return {std::filesystem::read_symlink("/proc/self/exe").parent_path().string() + "/troupe-proxy",
          it.with.dir.path + " " + who.key + " " + it.name, // identifies the process for adoption
          std::to_string(who.leader),
          option("bind") != "host"              ? "inside"
          : is_application(it.change.to.config) ? "application"
                                                : "host",
          option("listen"),
          option("connect"),
          it.is("proxy_protocol") ? "header" : "plain",
          option("uid") + ":" + option("gid") + ":" + option("mode"),
          option("security.uid") + ":" + option("security.gid"),
          std::to_string(who.ids.size > 0 ? std::max(who.ids.host, 1U) : 0)};
}

// One line: empty when it listens, else why it cannot.
outcome<void> await_ready(int pipe) {
  std::string line;
  std::array<char, 512> part{};
  for (ssize_t n = 0; (n = read(pipe, part.data(), part.size())) > 0;) line.append(part.data(), static_cast<size_t>(n));
  if (line == "\n") return {};
  while (!line.empty() && line.back() == '\n') line.pop_back();
  return fail(fault::backend_failed, line.empty() ? "the forwarder exited immediately" : line);
}

class proxy_device final : public device_type {
public:
  using device_type::device_type;

  outcome<void> validate(const device_ref& it) const override {
    auto listen = parse_endpoint(it.get("listen")), connect = parse_endpoint(it.get("connect"));
    if (!listen || !connect) return it.bad("\"listen\" and \"connect\" must be addresses");
    auto count = connect->ports.size();
    if (!connect->is_unix() && count > 1 && count != listen->ports.size())
      return it.bad("\"connect\" needs one port, or as many as \"listen\"");
    bool datagrams = listen->what == proxy_address::kind::udp;
    if (it.is("proxy_protocol") && (datagrams || connect->what != proxy_address::kind::tcp))
      return it.bad("\"proxy_protocol\" needs a tcp address in \"connect\", and no udp address in \"listen\"");
    if (listen->what != proxy_address::kind::unix_path)
      TRY(it.forbid({"uid", "gid", "mode"}, "is for a unix socket in \"listen\""));
    return it.is("nat") ? check_nat(it, *listen, *connect) : outcome<void>{};
  }

  outcome<void> validate_for(const device_ref& it, schema::InstanceType type, const expansion&) const override {
    if (type == schema::InstanceType::CONTAINER || it.is("nat")) return {};
    return it.unsupported("virtual machines support proxies with nat=true only");
  }

  // With NAT the firewall forwards instead: see instance_firewall.hpp.
  bool has_helper(const config_map& proxy) const override { return !is_true(get(proxy, "nat")); }

  outcome<forwarder_ptr> start_helper(const host_device& it, std::function<void()> ended) const override {
    constexpr int ready_fd = 3;
    child_spec spec;
    spec.command = proxy_command(it);
    if (auto pid = find_process(spec.command))
      if (auto found = adopt(it.with.io, pid, process_start_time(pid), ended)) return forwarder_ptr{std::move(*found)};
    int ends[2];
    if (pipe2(ends, O_CLOEXEC) < 0) return fail_errno(errno, "Cannot create a pipe");
    unique_fd read_end{ends[0]}, write_end{ends[1]};
    spec.descriptors = {{write_end.get(), ready_fd}};
    auto started = TRY(spawn(it.with.io, spec, [ended](child_exit) { ended(); }));
    write_end.reset();
    TRY(it.named(await_ready(read_end.get())));
    return forwarder_ptr{std::move(started)};
  }
};
constexpr proxy_device the_proxy_device{proxy_kinds, proxy_options};

} // namespace

const device_type& proxy_type = the_proxy_device;

} // namespace troupe
