#include "backends/instance/qemu/machine_layout.hpp"

#include "backends/instance/qemu/machine_arguments.hpp"
#include "backends/instance/qemu/machine_memory.hpp"
#include "backends/instance/qemu/qmp_values.hpp"
#include "messages/json_read.hpp"
#include "messages/json_text.hpp"
#include "messages/try.hpp"

#include <algorithm>
#include <nlohmann/json.hpp>

namespace troupe::qemu {
namespace {

constexpr std::string_view type_ending = "-machine", device_prefix = "dev-", layout_scsi_bus = "scsi.0";
constexpr int64_t layout_cpus_max = 255, scsi_id_max = 255;
constexpr int64_t memory_max = int64_t{1} << 46;
constexpr size_t abilities_max = 1024;

tl::unexpected<error> no_layout() { return fail(fault::corrupt, "The saved state has an invalid header"); }

outcome<json> property(qmp_client& of, const std::string& path, const char* name) {
  return of.call("qom-get", {{"path", path}, {"property", name}});
}

bool is_number(std::string_view text, int64_t most) {
  return !text.empty() && text.size() <= 3 && text.find_first_not_of("0123456789") == std::string_view::npos &&
         std::stoll(std::string{text}) <= most;
}

bool is_place(const std::string& place, int ports) {
  if (is_number(place, scsi_id_max)) return true;
  auto is_one_of = [&](std::string_view prefix, int last) {
    return place.starts_with(prefix) && is_number(std::string_view{place}.substr(prefix.size()), last);
  };
  return is_one_of(port_prefix, ports - 1) || is_one_of(sata_prefix, sata_ports - 1) ||
         is_one_of(usb_prefix, usb_ports) || place == any_place;
}

bool is_word(std::string_view word, std::string_view marks) {
  auto good = [marks](unsigned char c) {
    return std::isalnum(c) || marks.find(static_cast<char>(c)) != std::string_view::npos;
  };
  return !word.empty() && word.size() <= 64 && std::all_of(word.begin(), word.end(), good);
}
bool is_type(std::string_view type) { return is_word(type, "-._"); }

outcome<void> read_cpus(qmp_client& of, machine_layout& into) {
  auto slots = of.call("query-hotpluggable-cpus"); // those that are in use have a path
  auto cpus = slots ? *slots : TRY(of.call("query-cpus-fast"));
  into.cpus_most = static_cast<unsigned>(cpus.size());
  for (const auto& slot : cpus) {
    if (!slot.contains("qom-path")) continue;
    ++into.cpus_now;
    if (!text_of(slot, "qom-path").starts_with(peripherals)) ++into.cpus;
  }
  return {};
}

outcome<void> read_dimms(qmp_client& of, machine_layout& into) {
  for (const auto& each : TRY(of.call("query-memory-devices"))) {
    auto& dimm = member_of(each, "data");
    auto slot = static_cast<size_t>(number_of(dimm, "slot"));
    if (slot >= dimm_slots || dimm_device(into.guest, slot)["id"] != text_of(dimm, "id")) continue; // of raw.qemu
    into.dimms.resize(std::max(into.dimms.size(), slot + 1));
    into.dimms[slot] = {static_cast<uint64_t>(number_of(dimm, "size")), static_cast<uint64_t>(number_of(dimm, "addr"))};
  }
  return {};
}

outcome<void> read_disks(qmp_client& of, machine_layout& into) {
  constexpr std::string_view node_prefix = "drive-";
  for (const auto& node : TRY(of.call("query-named-block-nodes", {{"flat", true}})))
    if (auto name = text_of(node, "node-name"); name.starts_with(node_prefix))
      into.disks[std::string{device_prefix} + name.substr(node_prefix.size())] = {
          static_cast<uint64_t>(number_of(member_of(node, "image"), "virtual-size")), member_of(node, "ro") == true};
  return {};
}

void read_nic(qmp_client& of, const std::string& name, machine_layout& into) {
  auto value = [&](const char* key) {
    return property(of, std::string{peripherals} + "/" + name, key).value_or(json{});
  };
  if (value("netdev").is_null()) return;
  if (value("queue_reset") != true) into.vhost_ready.insert(name);
  if (auto vectors = value("vectors"); value("mq") == true && vectors.is_number_unsigned())
    into.queues[name] = vectors.get<unsigned>() / 2 - 1;
}

json json_of_sizes(const machine_layout& layout) {
  json out{{"dimms", json::array()}, {"queues", layout.queues}, {"disks", json::object()}};
  for (auto& dimm : layout.dimms) out["dimms"].push_back({{"size", dimm.size}, {"address", dimm.address}});
  for (auto& [id, disk] : layout.disks) out["disks"][id] = {{"size", disk.size}, {"readonly", disk.readonly}};
  return out;
}

bool parse_sizes(const json& in, machine_layout& into) {
  for (const auto& dimm : member_of(in, "dimms")) {
    auto size = number_of(dimm, "size"), address = number_of(dimm, "address");
    if (size <= 0 || size > memory_max || address <= 0 || into.dimms.size() == dimm_slots) return false;
    into.dimms.push_back({static_cast<uint64_t>(size), static_cast<uint64_t>(address)});
  }
  for (const auto& [nic, count] : member_of(in, "queues").items()) {
    if (!count.is_number_unsigned() || count < 1 || count > nic_queues_max) return false;
    into.queues[nic] = count.get<unsigned>();
  }
  for (const auto& [id, disk] : member_of(in, "disks").items())
    into.disks[id] = {static_cast<uint64_t>(number_of(disk, "size")), member_of(disk, "readonly") == true};
  // A state must not get more memory than it declares.
  uint64_t memory = 0, cpus = 0;
  for (auto& node : into.guest.nodes) memory += node.memory, cpus += node.cpus;
  return into.guest.nodes.empty() || (memory == into.memory && cpus == into.cpus_most);
}

} // namespace

outcome<std::string> place_of(qmp_client& of, const std::string& device) {
  auto path = std::string{peripherals} + "/" + device;
  auto bus = TRY(property(of, path, "parent_bus"));
  auto name = bus.is_string() ? bus.get<std::string>() : std::string{};
  name.erase(0, name.rfind('/') + 1);
  if (name == layout_scsi_bus) return dump_json(TRY(property(of, path, "scsi-id")));
  if (name.starts_with(port_prefix) || name.starts_with(sata_prefix)) return name;
  auto port = name == usb_bus ? TRY(property(of, path, "port")) : json{};
  return port.is_string() ? usb_prefix + port.get<std::string>() : any_place;
}

outcome<std::string> read_machine_type(qmp_client& of) {
  auto said = TRY(property(of, "/machine", "type"));
  auto type = said.is_string() ? said.get<std::string>() : "";
  if (type.ends_with(type_ending)) type.resize(type.size() - type_ending.size());
  return is_type(type) ? type : "";
}

outcome<machine_layout> read_layout(qmp_client& of, const guest_hardware& guest) {
  machine_layout out;
  out.guest = guest;
  out.type = TRY(read_machine_type(of));
  auto uuid = TRY(of.call("query-uuid"));
  out.uuid = text_of(uuid, "UUID");
  auto memory = TRY(of.call("query-memory-size-summary"));
  out.memory = static_cast<uint64_t>(number_of(memory, "base-memory"));
  TRY(read_cpus(of, out));
  TRY(read_dimms(of, out));
  TRY(read_disks(of, out));
  auto list = TRY(of.call("qom-list", {{"path", peripherals}}));
  for (const auto& each : list) {
    auto name = text_of(each, "name");
    if (name.starts_with(port_prefix)) ++out.ports;
    if (name == lxd_layout_marker) out.hardware = hardware_layout::lxd;
    if (!name.starts_with(device_prefix)) continue;
    auto place = TRY(place_of(of, name));
    out.places[name] = place;
    read_nic(of, name, out);
  }
  auto kvm = TRY(of.call("query-kvm"));
  out.emulated = member_of(kvm, "enabled") != true;
  out.processor = read_abilities(of);
  return parse_layout(to_text(out)); // what QEMU says is judged in one place
}

std::string to_text(const machine_layout& layout) {
  json out{{"type", layout.type},
           {"uuid", layout.uuid},
           {"memory", layout.memory},
           {"cpus", layout.cpus},
           {"cpus_now", layout.cpus_now},
           {"cpus_most", layout.cpus_most},
           {"ports", layout.ports},
           {"places", layout.places},
           {"processor", layout.processor},
           {"emulated", layout.emulated},
           {"vhost_ready", layout.vhost_ready},
           {"hardware", layout.hardware == hardware_layout::lxd ? "lxd" : "legacy"},
           {"guest", json_of(layout.guest)}};
  out.update(json_of_sizes(layout));
  return dump_json(out, {.on_bad_utf8 = bad_utf8::replace});
}

outcome<machine_layout> parse_layout(std::string_view text) {
  auto in = parse_json_text(text);
  if (!in || !in->is_object()) return no_layout();
  machine_layout out;
  out.type = text_of(*in, "type");
  out.uuid = text_of(*in, "uuid");
  auto memory = number_of(*in, "memory"), ports = number_of(*in, "ports", -1);
  auto cpus = number_of(*in, "cpus"), now = number_of(*in, "cpus_now"), most = number_of(*in, "cpus_most");
  if (!is_type(out.type) || memory <= 0 || memory > memory_max || memory % (1 << 20) != 0 || cpus <= 0 || now < cpus ||
      now > most || most > layout_cpus_max || ports < 0 || ports > ports_max || !member_of(*in, "places").is_object())
    return no_layout();
  out.memory = static_cast<uint64_t>(memory);
  out.cpus = static_cast<unsigned>(cpus);
  out.cpus_now = static_cast<unsigned>(now);
  out.cpus_most = static_cast<unsigned>(most);
  out.ports = static_cast<int>(ports);
  const auto& processor = member_of(*in, "processor");
  if (processor.size() > abilities_max) return no_layout();
  for (const auto& ability : processor) {
    if (!ability.is_string() || !is_word(ability.get_ref<const std::string&>(), "-._=")) return no_layout();
    out.processor.insert(ability.get<std::string>());
  }
  for (const auto& [device, place] : member_of(*in, "places").items()) {
    if (!place.is_string() || !is_place(place.get<std::string>(), out.ports)) return no_layout();
    out.places[device] = place.get<std::string>();
  }
  for (const auto& nic : member_of(*in, "vhost_ready")) {
    if (!nic.is_string() || !out.places.contains(nic.get<std::string>())) return no_layout();
    out.vhost_ready.insert(nic.get<std::string>());
  }
  auto hardware = hardware_layout_named(text_of(*in, "hardware"));
  if (!hardware) return no_layout();
  out.hardware = *hardware;
  auto guest = guest_hardware_in(member_of(*in, "guest"));
  if (!guest) return no_layout();
  out.guest = std::move(*guest);
  if (!parse_sizes(*in, out)) return no_layout();
  // Older releases did not record the accelerator. On x86 only KVM provides the kvmclock feature.
  const auto& emulated = member_of(*in, "emulated");
  out.emulated =
      emulated.is_boolean() ? emulated.get<bool>() : out.type.starts_with("pc-") && !out.processor.contains("kvmclock");
  return out;
}

outcome<void> check_fit(const machine_layout& layout, const std::map<std::string, std::string>& devices) {
  auto differs = [](const std::string& device) {
    return fail(fault::wrong_state, "The saved state does not fit any more: device \"" +
                                        device.substr(device_prefix.size()) +
                                        "\" has changed. Revert the change, or start without the state");
  };
  for (const auto& [device, prefix] : devices) {
    auto place = layout.places.find(device);
    if (place == layout.places.end() || place->second.substr(0, place->second.find_first_of("0123456789")) != prefix)
      return differs(device);
  }
  for (const auto& [device, place] : layout.places)
    if (!devices.contains(device)) return differs(device);
  return {};
}

} // namespace troupe::qemu
