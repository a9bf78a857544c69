#include "cli/base/fields.hpp"
#include "cli/base/progress.hpp"
#include "cli/instances/columns.hpp"
#include "cli/instances/runs.hpp"
#include "cli/list/list.hpp"
#include "cli/list/local_time.hpp"
#include "cli/list/location.hpp"
#include "cli/list/output.hpp"
#include "cli/list/table.hpp"
#include "cli/list/text.hpp"
#include "cli/remote/remote.hpp"
#include "cli/server/runs.hpp"
#include "messages/json_text.hpp"
#include "messages/try.hpp"

#include <iostream>
#include <nlohmann/json.hpp>

namespace troupe {

using nlohmann::json;

namespace {

/// A line "  Key: value" if there is a value.
void add(std::string& to, const char* key, const std::string& value) {
  if (!value.empty()) to += std::string{key} + ": " + printable(value) + "\n";
}

std::string cell(const json& instance, char letter) {
  for (auto& column : instance_columns())
    if (column.letter == letter) return column.cell(instance);
  return {};
}

std::string network_text(const json& cards) {
  std::string out;
  if (!cards.is_object()) return out;
  for (auto& [name, card] : cards.items()) {
    out += "  " + printable(name) + ":\n";
    add(out, "    Type", card.value("type", ""));
    add(out, "    State", card.value("state", ""));
    add(out, "    MAC address", card.value("hwaddr", ""));
    add(out, "    Host interface", card.value("host_name", ""));
    auto counters = card.value("counters", json::object());
    add(out, "    Received", human_size(counters.value("bytes_received", uint64_t{0})));
    add(out, "    Sent", human_size(counters.value("bytes_sent", uint64_t{0})));
    auto addresses = card.value("addresses", json::array());
    if (!addresses.is_array()) continue;
    for (auto& address : addresses)
      out += printable("    " + address.value("address", "") + "/" + address.value("netmask", "") + " (" +
                       address.value("scope", "") + ")\n");
  }
  return out.empty() ? out : "Network:\n" + out;
}

std::string snapshots_text(const json& instance) {
  auto at = instance.find("snapshots");
  if (at == instance.end() || !at->is_array() || at->empty()) return {};
  std::vector<std::vector<std::string>> rows;
  for (auto& snapshot : *at) {
    auto name = snapshot.value("name", "");
    rows.push_back({name.substr(name.rfind('/') + 1), local_time(snapshot.value("created_at", "")),
                    snapshot.value("stateful", false) ? "YES" : "NO"});
  }
  return "Snapshots:\n" + to_text({{"NAME", "TAKEN AT", "STATEFUL"}, rows}, {});
}

void add_conditions(std::string& out, const json& now) {
  add(out, "Condition", text_of(now, "summary_text"));
  auto why = text_of(now, "health_message");
  add(out, "Health", text_of(now, "health") + (why.empty() ? "" : " (" + why + ')'));
  add(out, "Restart required for", listed(now, "pending_restart", ", "));
  if (now.at("oom_kills") > 0) add(out, "OOM kills", dump_json(now["oom_kills"]));
  const auto& last = now.at("last_exit");
  if (last.is_null() || last.at("cause") == "stop") return;
  auto number = last.at("cause") == "exit"                               ? ' ' + dump_json(last.at("status"))
                : last.at("cause") == "signal" && last.at("signal") != 0 ? ' ' + dump_json(last["signal"])
                                                                         : "";
  add(out, "Last exit", text_of(last, "cause") + number + ", " + local_time(text_of(last, "time")));
}

std::string info_text(const json& instance) {
  std::string out, used;
  add(out, "Name", instance.value("name", ""));
  add(out, "Status", upper_status(instance));
  add(out, "Type", instance.value("type", "") + (instance.value("ephemeral", false) ? " (ephemeral)" : ""));
  add(out, "Architecture", instance.value("architecture", ""));
  add(out, "Location", location_of(instance));
  add(out, "Description", instance.value("description", ""));
  add(out, "PID", cell(instance, 'p'));
  if (auto state = instance.value("state", json{}); state.is_object())
    add(out, "Accelerator", state.value("accelerator", ""));
  add(out, "Created", cell(instance, 'c'));
  add(out, "Last used", cell(instance, 'l'));
  if (instance.contains("conditions")) add_conditions(out, instance["conditions"]);
  add(used, "  Processes", cell(instance, 'N'));
  add(used, "  Disk", cell(instance, 'D'));
  add(used, "  CPU", cell(instance, 'u'));
  add(used, "  Memory", cell(instance, 'm'));
  if (!used.empty()) out += "Resources:\n" + used;
  return out + network_text(instance.value("/state/network"_json_pointer, json{})) + snapshots_text(instance);
}

} // namespace

outcome<void> run_instance_info(const invocation& call) {
  auto& typed = call.text("INSTANCE");
  auto found = TRY(find_remote(call, typed));
  if (found.name.empty()) return run_info(call);
  if (call.flag("--target")) return call.misuse("--target applies to the server's information, not to an instance");
  auto path = "/1.0/instances/" + percent_encoded(found.name);
  auto instance = TRY(found.on.at.get(found.on.url(path, "recursion=1")));
  auto& format = call.text("--format");
  if (format == "json" || format == "yaml") {
    std::cout << (format == "json" ? to_json_text(instance) + "\n" : to_yaml(instance));
    return {};
  }
  std::cout << info_text(instance);
  if (!call.flag("--show-log")) return {};
  std::cout << "\nLog:\n\n" << std::flush;
  bool machine = instance.value("type", "") == "virtual-machine";
  http_call log{.target = found.on.url(path + "/logs/" + (machine ? "qemu.log" : "lxc.log"))};
  log.taker = [](std::string_view, std::string_view bytes) {
    std::cout << bytes;
    return outcome<void>{};
  };
  return found.on.at.download(log);
}

} // namespace troupe
