#include "actors/config/device_options.hpp"

#include "actors/records/names.hpp"
#include "actors/records/records.hpp"
#include "messages/try.hpp"

namespace troupe {
namespace {

// Here, unlike in other tables, "initial.*" also covers the bare "initial.".
std::string option_name(const std::string& key) { return key.ends_with('.') ? key + '*' : key; }

outcome<void> check_options(const device_ref& it, const device_kind& kind) {
  auto owner = std::string{kind.kind} + " device";
  key_table table{.owner = owner, .keys = kind.options, .key_form = &forms::anything};
  for (auto& [key, value] : it.config)
    if (key != "type" && !key.starts_with("user.") && !kind.type->is_special_value(kind.kind, key, value))
      TRY(it.named(check_entry(table, option_name(key), value)));
  return {};
}

outcome<void> check_device(const device_ref& it) {
  std::string type{it.get("type")};
  auto kind = kind_of(it.config);
  if (!kind && type == "nic" && !it.has("nictype")) return it.bad("a NIC needs \"network\" or \"nictype\"");
  if (!kind && type == "nic") return it.bad("unknown nictype \"" + std::string{it.get("nictype")} + '"');
  if (!kind) return it.bad(type.empty() ? "the type is missing" : "unknown type \"" + type + '"');
  if (!kind->refused.empty())
    return it.unsupported(std::string{kind->kind} + " is not supported: " + std::string{kind->refused});
  if (kind->kind == "none") return {};
  TRY(check_options(it, *kind));
  TRY(it.named(check_required(kind->options, it.config)));
  return kind->type->validate(it);
}

} // namespace

bool device_ref::is(std::string_view option) const { return is_true(option_of(config, option)); }

uint32_t device_ref::number(std::string_view option, int base) const {
  return static_cast<uint32_t>(std::strtoul(std::string{option_of(config, option)}.c_str(), nullptr, base));
}

outcome<void> device_ref::forbid(std::initializer_list<std::string_view> options, std::string_view why) const {
  for (auto option : options)
    if (has(option)) return bad("option \"" + std::string{option} + "\" " + std::string{why});
  return {};
}

const device_kind* kind_of(const config_map& device) {
  std::string kind{get(device, "type")};
  auto nictype = get(device, "nictype");
  // Until its network is known, a NIC has the options of a bridge's, unless it has one that only OVN knows.
  if (nictype.empty() && !get(device, "network").empty())
    nictype = get(device, "nested").empty() && get(device, "acceleration").empty() ? "bridged" : "ovn";
  if (kind == "nic") kind += "-" + std::string{nictype};
  for (auto& row : device_kinds())
    if (row.kind == kind) return &row;
  return nullptr;
}

std::string_view option_of(const config_map& device, std::string_view option) {
  auto kind = kind_of(device);
  return kind ? value_or_default(kind->options, device, option) : get(device, option);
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
    auto plain = name; // the other types name files after a device
    if (has_word("disk none proxy unix-block unix-char", get(device, "type"))) std::ranges::replace(plain, '/', '_');
    TRY(check_plain_name("Device", plain));
    for (auto& [key, value] : device) {
      TRY(check_key(key));
      TRY(check_text("devices." + name + "." + key, value));
    }
    TRY(check_device({name, device}));
  }
  return {};
}

outcome<void> check_on_port(const std::string& name, const config_map& device, const config_map& port) {
  device_ref it{name, device};
  if (port.empty())
    return it.get("type") == "nic" ? it.forbid({"nested", "acceleration"}, "needs an OVN network") : outcome<void>{};
  for (auto& [option, value] : port)
    TRY(it.forbid({option}, "cannot be set: it comes from network \"" + std::string{it.get("network")} + '"'));
  auto own = device;
  own.erase("network"); // not every kind has this option
  return check_options({name, own}, *kind_of({{"type", "nic"}, {"nictype", std::string{get(port, "nictype")}}}));
}

device_change compare_device(const config_map& before, const config_map& after) {
  auto kind = kind_of(before), later = kind_of(after);
  if (before == after) return device_change::none;
  if (!kind || kind != later || get(before, "network") != get(after, "network")) return device_change::replug;
  auto change = device_change::none;
  auto look = [&](const config_map& one, const config_map& other) {
    for (auto& [key, value] : one) {
      auto row = find_key(kind->options, option_name(key));
      if (value == get(other, key) || !row) continue;
      bool root_size = key == "size" && get(before, "path") == "/";
      change = std::max(change,
                        row->when == applies::in_place || root_size ? device_change::in_place : device_change::replug);
    }
  };
  look(before, after);
  look(after, before);
  return change;
}

outcome<void> check_live_devices(const device_map& before, const device_map& after) {
  for (auto [one, other] : {std::pair{&before, &after}, {&after, &before}})
    for (auto& [name, device] : *one)
      TRY(device_type_of(device).validate_live({name, device}, other->count(name) ? other->at(name) : config_map{}));
  return {};
}

bool is_folder(const config_map& disk) {
  return get(disk, "type") == "disk" && !is_root(disk) && !get(disk, "path").empty();
}

} // namespace troupe
