#include "cli/instances/wishes.hpp"

#include "cli/base/interrupt.hpp"
#include "cli/remote/yaml_reader.hpp"
#include "cli/yaml/syntax.hpp"
#include "messages/try.hpp"

#include <array>
#include <iostream>
#include <poll.h>
#include <sys/stat.h>
#include <unistd.h>

namespace troupe {

using nlohmann::json;

namespace {

/// A terminal, a closed or an inherited socket may never end: only files and pipes are read.
bool has_input() {
  struct stat info {};
  return fstat(STDIN_FILENO, &info) == 0 && (S_ISREG(info.st_mode) || S_ISFIFO(info.st_mode));
}

/// Reads the standard input to its end, or until a signal comes. CI jobs and ssh leave a pipe open that nobody writes
/// to, so the user is told after a second what the command waits for.
outcome<std::string> read_standard_input(const interrupt* stop) {
  int notice_ms = 1000;
  std::string out;
  std::array<char, 16384> buffer{};
  for (;;) {
    auto ready = TRY(wait_for(STDIN_FILENO, POLLIN, notice_ms, stop));
    if (!ready) {
      std::cerr << "Waiting for the instance's YAML on the standard input. If there is none, add </dev/null\n";
      notice_ms = -1;
      continue;
    }
    auto got = ::read(STDIN_FILENO, buffer.data(), buffer.size());
    if (got == 0) return out;
    if (got < 0 && errno != EINTR && errno != EAGAIN) return fail_errno(errno, "Cannot read the standard input");
    if (got > 0) out.append(buffer.data(), static_cast<size_t>(got));
  }
}

/// The API wants text in these maps, whatever YAML takes a value for.
json as_texts(const json& value) {
  if (value.is_boolean()) return value == true ? "true" : "false";
  if (value.is_null()) return "";
  if (!value.is_object()) return value;
  auto out = json::object();
  for (auto& [key, member] : value.items()) out[key] = as_texts(member);
  return out;
}

/// "eth0,ipv4.address=10.0.0.5": the device, a key, its value.
outcome<void> add_device_key(const invocation& call, const std::string& typed, json& devices) {
  auto comma = typed.find(','), equals = typed.find('=');
  if (comma == std::string::npos || equals == std::string::npos || equals < comma)
    return call.misuse("--device expects DEVICE,KEY=VALUE, not \"" + typed + "\"");
  devices[typed.substr(0, comma)][typed.substr(comma + 1, equals - comma - 1)] = typed.substr(equals + 1);
  return {};
}

outcome<void> add_network(const invocation& call, const remote& on, json& devices) {
  auto& name = call.text("--network");
  if (name.empty()) return {};
  auto network = on.at.get(on.url("/1.0/networks/" + percent_encoded(name)));
  if (!network) return tl::unexpected{error{network.error().code, "Network " + name + ": " + network.error().message}};
  json card{{"type", "nic"}, {"name", "eth0"}};
  if (network->value("managed", false)) {
    card["network"] = name;
  } else {
    card["nictype"] = network->value("type", "") == "bridge" ? "bridged" : "macvlan";
    card["parent"] = name;
  }
  devices["eth0"] = card;
  return {};
}

/// Keys of a device that only a profile has would make a device of their own: the rest of it is taken from there.
outcome<void> complete_devices(const remote& on, const json& profiles, json& devices) {
  for (auto& [name, device] : devices.items()) {
    if (device.contains("type")) continue;
    for (auto& profile : profiles) {
      auto known = TRY(on.at.get(on.url("/1.0/profiles/" + percent_encoded(profile.get<std::string>()))));
      auto there = known["devices"].find(name);
      if (there == known["devices"].end()) continue;
      auto whole = *there;
      whole.update(device);
      device = whole;
    }
    if (!device.contains("type"))
      return fail(fault::invalid, "No profile has a device \"" + name + "\": specify its type as well (--device " +
                                      name + ",type=...)");
  }
  return {};
}

} // namespace

outcome<json> read_pairs(const invocation& call, const std::string& option) {
  auto out = json::object();
  for (auto& typed : call.all(option)) {
    auto equals = typed.find('=');
    if (equals == std::string::npos || equals == 0)
      return call.misuse(option + " expects KEY=VALUE, not \"" + typed + "\"");
    out[typed.substr(0, equals)] = typed.substr(equals + 1);
  }
  return out;
}

outcome<json> read_stdin_config(const interrupt* stop) {
  if (!has_input()) return json::object();
  auto text = TRY(read_standard_input(stop));
  auto read = yaml_to_json(text, "The configuration on the standard input");
  if (!read) return read;
  if (read->is_null()) return json::object();
  if (!read->is_object())
    return fail(
        fault::invalid,
        "The standard input is not an instance configuration (if it is not meant for this command, add </dev/null)" +
            whitespace_hint(text));
  for (std::string key : {"config", "devices"}) {
    auto at = read->find(key);
    if (at == read->end()) continue;
    if (!at->is_null() && !at->is_object())
      return fail(fault::invalid, "\"" + key + "\" on the standard input must be a map" + whitespace_hint(text));
    *at = at->is_null() ? json::object() : as_texts(*at);
  }
  return read;
}

outcome<json> read_wishes(const invocation& call, const remote& on) {
  auto out = read_stdin_config(on.at.http().stop());
  if (!out) return out;
  auto config = TRY(read_pairs(call, "--config"));
  for (auto* key : {"config", "devices"})
    if (!out->contains(key)) (*out)[key] = json::object();
  (*out)["config"].update(config);
  auto& devices = (*out)["devices"];
  TRY(add_network(call, on, devices));
  if (auto& pool = call.text("--storage"); !pool.empty())
    devices["root"] = {{"type", "disk"}, {"path", "/"}, {"pool", pool}};
  for (auto& typed : call.all("--device")) TRY(add_device_key(call, typed, devices));
  if (!call.all("--profile").empty()) (*out)["profiles"] = call.all("--profile");
  if (call.flag("--no-profiles")) (*out)["profiles"] = json::array();
  auto profiles = out->value("profiles", json::array({"default"}));
  TRY(complete_devices(on, profiles, devices));
  if (call.flag("--ephemeral")) (*out)["ephemeral"] = true;
  if (call.flag("--vm")) (*out)["type"] = "virtual-machine";
  if (auto& size = call.text("--type"); !size.empty()) (*out)["instance_type"] = size;
  return out;
}

outcome<json> typed_devices(const invocation& call) {
  auto out = json::object();
  for (const auto& typed : call.all("--device")) TRY(add_device_key(call, typed, out));
  return out;
}

} // namespace troupe
