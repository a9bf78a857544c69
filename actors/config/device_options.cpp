#include "actors/config/device_options.hpp"

#include "actors/records/names.hpp"
#include "actors/records/records.hpp"
#include "net/cidr.hpp"
#include "net/names.hpp"
#include "net/nic.hpp"
#include "net/proxy_address.hpp"
#include "net/rates.hpp"

#include <algorithm>
#include <sys/socket.h>

namespace troupe {
namespace {

struct judged {
  const std::string& name;
  const config_map& device;

  std::string_view get(std::string_view option) const { return troupe::get(device, option); }
  bool has(std::string_view option) const { return !get(option).empty(); }
  bool is(std::string_view option) const { return is_true(option_of(device, option)); }
  tl::unexpected<error> bad(std::string what) const {
    return fail(fault::invalid, "Device \"" + name + "\": " + std::move(what));
  }
  tl::unexpected<error> later(std::string what) const {
    return fail(fault::unsupported, "Device \"" + name + "\": " + std::move(what));
  }
};

bool is_hex_id(std::string_view value) {
  return value.size() == 4 && std::all_of(value.begin(), value.end(), [](char c) {
           return (c >= '0' && c <= '9') || (c >= 'a' && c <= 'f') || (c >= 'A' && c <= 'F');
         });
}

// The combination of its options; a sentence, empty if they are good.
std::string fault_of_found(std::string_view kind, const config_map& device) {
  for (auto option : {"vendorid", "productid"})
    if (auto value = get(device, option); !value.empty() && !is_hex_id(value))
      return "\"" + std::string{option} + "\" must be four hexadecimal digits";
  auto has = [&](std::string_view option) { return !get(device, option).empty(); };
  if (kind == "unix-hotplug" && !has("vendorid") && !has("productid") && !has("subsystem"))
    return "it needs a \"vendorid\", a \"productid\" or a \"subsystem\"";
  if (kind == "gpu" && has("pci") && (has("id") || has("vendorid") || has("productid")))
    return "\"pci\" excludes \"id\", \"vendorid\" and \"productid\"";
  return {};
}

outcome<void> check_root_disk(const judged& it) {
  if (!it.has("pool")) return it.bad("the root disk needs a pool");
  if (it.has("source") || it.has("propagation")) return it.later("the root disk has no \"source\" or \"propagation\"");
  for (auto option : {"readonly", "recursive", "shift"}) // said to be as they are, they do no harm
    if (it.is(option)) return it.later("the root disk has no option \"" + std::string{option} + '"');
  return {};
}

outcome<void> check_volume_disk(const judged& it) {
  if (auto good = check_plain_name("Storage volume", it.get("source")); !good) return it.bad(good.error().message);
  for (auto option : {"size", "shift", "recursive"})
    if (it.has(option)) return it.bad("a volume of a pool has no option \"" + std::string{option} + '"');
  return {};
}

outcome<void> check_disk(const judged& it) {
  auto path = it.get("path");
  if (path == "/") return check_root_disk(it);
  if (!path.empty() && path.find_first_not_of("/.") == path.npos) return it.bad("the path of a root disk is \"/\"");
  if (!path.empty() && !is_well_formed(value_type::path, path_inside(it.device)))
    return it.bad("\"path\" must be a path inside, without \"..\"");
  auto source = it.get("source");
  if (it.has("pool")) return check_volume_disk(it);
  if (source.empty()) return it.bad("a disk needs a \"source\"");
  if (source == "cloud-init:config" || source == "agent:config")
    return path.empty() ? outcome<void>{} : it.bad("a disk with source " + std::string{source} + " has no \"path\"");
  for (auto remote : {"ceph:", "cephfs:"})
    if (source.starts_with(remote)) return it.later("source \"" + std::string{remote} + "\" is not supported");
  bool tmpfs = source == "tmpfs:";
  if (!tmpfs && !is_well_formed(value_type::path, source))
    return it.bad("\"source\" must be an absolute path without \"..\", or tmpfs:");
  if (!tmpfs && it.has("size")) return it.bad("only a tmpfs has a \"size\"");
  for (auto option : {"shift", "recursive", "limits.read", "limits.write", "limits.max"})
    if (tmpfs && it.has(option)) return it.bad("a tmpfs has no option \"" + std::string{option} + '"');
  return {};
}

// What an ipvlan card's gateways and addresses may be depends on its mode.
outcome<void> check_ipvlan(const judged& it) {
  bool layer2 = option_of(it.device, "mode") == "l2";
  if (!layer2 && !it.has("ipv4.address") && !it.has("ipv6.address"))
    return it.bad("an ipvlan nic needs \"ipv4.address\" or \"ipv6.address\", or mode l2");
  for (auto [family, number] : {std::pair{"ipv4", AF_INET}, {"ipv6", AF_INET6}}) {
    auto option = std::string{family} + ".gateway", gateway = std::string{it.get(option)};
    if (gateway.empty() || gateway == "none") continue;
    if (layer2 ? !parse_ip(gateway, number) : gateway != "auto")
      return it.bad('"' + option + (layer2 ? "\" takes an address" : "\" takes auto or none"));
    if (!it.has(std::string{family} + ".address")) return it.bad('"' + option + "\" needs an address of that kind");
  }
  for (auto option : {"ipv4.address", "ipv6.address"})
    if (!layer2 && it.get(option).find('/') != std::string_view::npos)
      return it.bad(std::string{"\""} + option + "\" takes addresses without a prefix length, unless mode is l2");
  return {};
}

outcome<void> check_vlan(const judged& it) {
  auto vlan = it.get("vlan");
  if (it.is("gvrp") && vlan.empty()) return it.bad("\"gvrp\" needs \"vlan\"");
  if (vlan.empty()) return {};
  if (it.has("network") || it.get("nictype") == "bridged") {
    if (vlan == "none" || is_well_formed(value_type::vlan, vlan)) return {};
    return it.bad("\"vlan\" takes a number from 1 to 4094, or none");
  }
  auto name = std::string{it.get("parent")} + "." + std::string{vlan};
  if (!it.has("parent")) return it.bad("\"vlan\" needs a \"parent\"");
  if (!is_interface_name(name)) return it.bad("the VLAN's link would be " + name + ", which is too long for a name");
  return {};
}

// On a bridge the address "none" makes the filter of that family drop everything.
bool is_no_address(std::string_view kind, std::string_view option, std::string_view value) {
  return kind == "nic-bridged" && value == "none" && (option == "ipv4.address" || option == "ipv6.address");
}

outcome<void> check_nic(const judged& it) {
  for (std::string family : {"ipv4", "ipv6"})
    if (it.get(family + ".address") == "none" && !it.is("security." + family + "_filtering"))
      return it.bad('"' + family + ".address\" can be none only with \"security." + family + "_filtering\"");
  bool managed = it.has("network");
  if (managed && (it.has("nictype") || it.has("parent")))
    return it.bad("\"network\" excludes \"nictype\" and \"parent\"");
  if (!managed && it.get("nictype") == "bridged" && !it.has("parent")) return it.bad("\"parent\" must name a bridge");
  if (it.get("nictype") == "routed" && !it.has("ipv4.address") && !it.has("ipv6.address"))
    return it.bad("a routed nic needs \"ipv4.address\" or \"ipv6.address\"");
  for (auto option : {"limits.ingress", "limits.max"})
    if (auto rate = parse_bits(it.get(option)); rate && *rate > ingress_max)
      return it.bad("\"" + std::string{option} + "\" can be " + std::to_string(ingress_max / 1'000'000'000) +
                    "Gbit at most; without it there is no limit");
  for (auto option : {"limits.ingress", "limits.egress"})
    if (it.has(option) && it.has("limits.max")) return it.bad("\"limits.max\" excludes \"" + std::string{option} + '"');
  if (it.get("nictype") == "ipvlan")
    if (auto good = check_ipvlan(it); !good) return good;
  return check_vlan(it);
}

outcome<void> check_node(const judged& it) {
  if (!it.has("path") && !it.has("source")) return it.bad("it needs a \"path\" or a \"source\"");
  if (it.has("major") != it.has("minor")) return it.bad("\"major\" and \"minor\" go together");
  for (auto option : {"major", "minor"})
    if (it.get(option).size() > 6) return it.bad("\"" + std::string{option} + "\" is no device number");
  return {};
}

outcome<void> check_nat(const judged& it, const proxy_address& listen, const proxy_address& connect) {
  if (option_of(it.device, "bind") != "host") return it.bad("\"nat\" needs \"bind\" host");
  if (listen.is_unix() || listen.what != connect.what) return it.bad("\"nat\" needs the same protocol on both sides");
  if (it.is("proxy_protocol")) return it.bad("\"nat\" excludes \"proxy_protocol\"");
  return {};
}

outcome<void> check_proxy(const judged& it) {
  auto listen = parse_endpoint(it.get("listen")), connect = parse_endpoint(it.get("connect"));
  if (!listen || !connect) return it.bad("\"listen\" and \"connect\" must be addresses");
  auto count = connect->ports.size();
  if (!connect->is_unix() && count > 1 && count != listen->ports.size())
    return it.bad("\"connect\" needs one port, or as many as \"listen\"");
  bool datagrams = listen->what == proxy_address::kind::udp;
  if (it.is("proxy_protocol") && (datagrams || connect->what != proxy_address::kind::tcp))
    return it.bad("\"proxy_protocol\" needs a tcp address in \"connect\", and none of udp in \"listen\"");
  for (auto option : {"uid", "gid", "mode"})
    if (it.has(option) && listen->what != proxy_address::kind::unix_path)
      return it.bad("\"" + std::string{option} + "\" is for a unix socket in \"listen\"");
  return it.is("nat") ? check_nat(it, *listen, *connect) : outcome<void>{};
}

outcome<void> check_combination(const judged& it, std::string_view kind) {
  if (kind == "disk") return check_disk(it);
  if (kind.starts_with("nic-")) return check_nic(it);
  if (kind == "unix-char" || kind == "unix-block") return check_node(it);
  if (kind == "proxy") return check_proxy(it);
  if (auto problem = fault_of_found(kind, it.device); !problem.empty()) return it.bad(problem);
  return {};
}

outcome<void> check_each_option(const judged& it, std::string_view kind) {
  for (auto& [key, value] : it.device) {
    if (key == "type" || key.starts_with("user.")) continue;
    auto row = find_option(kind, key);
    if (!row) return it.bad("a " + std::string{kind} + " has no option \"" + key + '"');
    if (value.empty() || is_no_address(kind, key, value)) continue;
    if (!row->refused.empty()) return it.later("option \"" + key + "\" is not supported: " + std::string{row->refused});
    if (auto good = check_value(key, value, row->form, row->choices); !good) return it.bad(good.error().message);
  }
  return {};
}

outcome<void> check_options(const judged& it, std::string_view kind) {
  if (auto good = check_each_option(it, kind); !good) return good;
  for (auto& row : device_options())
    if (row.required && has_word(row.kinds, kind) && !it.has(row.option))
      return it.bad("\"" + std::string{row.option} + "\" is required");
  return {};
}

outcome<void> check_device(const judged& it) {
  auto type = it.get("type");
  auto kind = kind_of(it.device);
  if (!kind && type == "nic" && !it.has("nictype")) return it.bad("a nic needs \"network\" or \"nictype\"");
  if (!kind && type == "nic") return it.bad("unknown nictype \"" + std::string{it.get("nictype")} + '"');
  if (!kind) return it.bad(type.empty() ? "the type is missing" : "unknown type \"" + std::string{type} + "\"");
  if (!kind->refused.empty())
    return it.later(std::string{kind->kind} + " is not supported: " + std::string{kind->refused});
  if (kind->kind == "none") return {};
  if (auto good = check_options(it, kind->kind); !good) return good;
  return check_combination(it, kind->kind);
}

} // namespace

const device_kind* kind_of(const config_map& device) {
  std::string kind{get(device, "type")};
  auto nictype = get(device, "nictype");
  if (kind == "nic")
    kind += "-" + std::string{nictype.empty() && !get(device, "network").empty() ? "bridged" : nictype};
  for (auto& row : device_kinds())
    if (row.kind == kind) return &row;
  return nullptr;
}

const device_option* find_option(std::string_view kind, std::string_view option) {
  for (auto& row : device_options()) {
    bool family = row.option.ends_with(".*") && option.starts_with(row.option.substr(0, row.option.size() - 1));
    if ((row.option == option || family) && has_word(row.kinds, kind)) return &row;
  }
  return nullptr;
}

std::string_view option_of(const config_map& device, std::string_view option) {
  if (auto set = get(device, option); !set.empty()) return set;
  auto kind = kind_of(device);
  auto row = kind ? find_option(kind->kind, option) : nullptr;
  return row ? row->fallback : std::string_view{};
}

std::string path_inside(const config_map& device) {
  if (get(device, "type") != "disk") return {};
  std::string out;
  auto rest = get(device, "path");
  if (rest == "/") return "/";
  while (!rest.empty()) {
    auto part = rest.substr(0, rest.find('/'));
    rest.remove_prefix(std::min(part.size() + 1, rest.size()));
    if (!part.empty() && part != ".") out += "/" + std::string{part};
  }
  return out;
}

bool is_required(const config_map& device) {
  return is_true(option_of(device, "required")) && !is_true(get(device, "optional"));
}

outcome<void> check_devices(const device_map& devices) {
  for (auto& [name, device] : devices) {
    if (auto good = check_plain_name("Device", name); !good) return good;
    for (auto& [key, value] : device) {
      if (auto good = check_key(key); !good) return good;
      if (auto good = check_text("devices." + name + "." + key, value); !good) return good;
    }
    if (auto good = check_device({name, device}); !good) return good;
  }
  return {};
}

outcome<void> check_on_port(const std::string& name, const config_map& device, const config_map& port) {
  if (port.empty()) return {};
  judged it{name, device};
  for (auto& [option, value] : port)
    if (it.has(option))
      return it.bad("\"" + option + "\" is what network \"" + std::string{it.get("network")} +
                    "\" says, and cannot be set");
  auto own = device;
  own.erase("network"); // which says that it is on one, whatever its kind
  return check_each_option({name, own}, "nic-" + std::string{get(port, "nictype")});
}

device_change compare_device(const config_map& before, const config_map& after) {
  auto kind = kind_of(before), later = kind_of(after);
  if (before == after) return device_change::none;
  if (!kind || kind != later || get(before, "network") != get(after, "network")) return device_change::replug;
  auto change = device_change::none;
  auto look = [&](const config_map& one, const config_map& other) {
    for (auto& [key, value] : one) {
      auto row = find_option(kind->kind, key);
      if (value == get(other, key) || !row) continue;
      bool root_size = key == "size" && get(before, "path") == "/";
      change = std::max(change,
                        row->when == applies::at_once || root_size ? device_change::in_place : device_change::replug);
    }
  };
  look(before, after);
  look(after, before);
  return change;
}

outcome<void> check_live_devices(const device_map& before, const device_map& after) {
  for (auto& [name, device] : before) {
    if (get(device, "type") != "disk" || get(device, "path") != "/") continue;
    auto at = after.find(name);
    if (at == after.end() || compare_device(device, at->second) == device_change::replug)
      return fail(fault::wrong_state, "The root disk cannot be changed while the instance is running; stop it first");
  }
  // One without a path is a virtual machine's, and part of its hardware.
  auto tpms_of = [](const device_map& devices) {
    device_map out;
    for (auto& [name, device] : devices)
      if (get(device, "type") == "tpm" && get(device, "path").empty()) out.emplace(name, device);
    return out;
  };
  if (tpms_of(before) != tpms_of(after))
    return fail(fault::wrong_state,
                "The TPM of a virtual machine cannot come or go while it is running; stop it first");
  return {};
}

bool is_folder(const config_map& disk) {
  return get(disk, "type") == "disk" && !is_root(disk) && !get(disk, "path").empty();
}

} // namespace troupe
