#include "cli/cloud/cloud_questions.hpp"

#include "cli/base/fields.hpp"
#include "cli/base/progress.hpp"
#include "cli/list/output.hpp"
#include "cli/list/text.hpp"
#include "cli/text/subnet.hpp"
#include "messages/config_key.hpp"
#include "messages/try.hpp"

#include <iostream>
#include <set>
#include <sstream>

namespace troupe {

using nlohmann::json;

namespace {

std::vector<std::string> typed_words(std::string line) {
  std::ranges::replace(line, ',', ' ');
  std::istringstream in{line};
  return {std::istream_iterator<std::string>{in}, {}};
}

std::string accepts_all(const std::string&) { return {}; }

std::string check_subnet_or_none(const std::string& typed) {
  return typed == "none" || (typed.find('/') != typed.npos && subnet::parse(typed))
             ? ""
             : "use the form 192.0.2.1/24, or none";
}

struct offered_disk {
  std::string server;
  json facts;
  bool is_taken = false;

  std::string title() const { return server + ':' + text_of(facts, "path"); }
  bool is_usable() const { return text_of(facts, "problem").empty() && !is_taken; }
  bool is_free() const { return is_usable() && text_of(facts, "contents").empty(); }
};

class cloud_dialogue {
public:
  cloud_dialogue(questions& ask, std::ostream& out, const inventory_source& source)
      : ask_{ask}, out_{out}, source_{source} {}

  outcome<void> introduce(const std::vector<std::string>& servers) {
    for (auto& name : servers) {
      inventories_[name] = TRY(source_(name, {}));
      setup_["servers"].push_back({{"name", name}, {"ceph_disks", json::array()}});
      for (auto& disk : inventories_[name]["disks"]) disks_.push_back({name, disk});
    }
    list_disks();
    list_interfaces();
    return {};
  }

  outcome<void> ask_local_disks(bool is_needed) {
    auto check = [&](const std::vector<size_t>& chosen) -> std::string {
      std::set<std::string> servers;
      for (auto index : chosen) servers.insert(disks_[index].server);
      bool fits =
          servers.size() == chosen.size() && (servers.size() == inventories_.size() || (chosen.empty() && !is_needed));
      return fits ? "" : "choose exactly one disk on each server";
    };
    for (auto& [server, choice] :
         TRY(ask_disks("Disks for local storage, one on each server", is_needed ? "" : "none", check)))
      server_named(server)["local_disk"] = choice;
    return {};
  }

  /// Returns whether any disk was chosen.
  outcome<bool> ask_ceph_disks() {
    if (!can_run("ceph", "Ceph")) return false;
    auto* fallback = std::ranges::any_of(disks_, &offered_disk::is_free) ? "all" : "none";
    auto chosen = TRY(ask_disks("Disks for Ceph", fallback, [](auto&) { return ""; }));
    for (auto& [server, choice] : chosen) server_named(server)["ceph_disks"].push_back(choice);
    return !chosen.empty();
  }

  outcome<void> ask_ceph_options() {
    setup_["ceph"]["cephfs"] =
        can_run("cephfs", "CephFS") && TRY(ask_.yes_no("Create a CephFS for shared volumes?", true));
    TRY(ask_optional("/ceph/public_network", "Subnet for Ceph's clients (none: that of the cluster)",
                     check_subnet_or_none));
    return ask_optional("/ceph/internal_network", "Subnet for Ceph's replication (none: the same)",
                        check_subnet_or_none);
  }

  outcome<void> ask_network() {
    bool has_ovn = can_run("ovn", "OVN");
    auto type = TRY(ask_.text("Network: ovn, direct (a bridge or VLAN of the hosts) or fan", has_ovn ? "ovn" : "fan",
                              [&](const std::string& typed) {
                                return has_word(has_ovn ? "ovn direct fan" : "direct fan", typed)
                                           ? ""
                                           : "choose one that is available";
                              }));
    setup_["network"]["type"] = type;
    if (type == "fan" || !TRY(ask_interfaces(type == "direct"))) return {};
    TRY(ask_optional("/network/vlan", "VLAN on these interfaces", [](const std::string& typed) {
      auto id = parse_number<int>(typed).value_or(0);
      return typed == "none" || (id >= 1 && id <= 4094) ? "" : "use a number from 1 to 4094, or none";
    }));
    if (type == "direct") return {};
    TRY(ask_optional("/network/ipv4_gateway", "IPv4 gateway of the uplink, such as 192.0.2.1/24",
                     check_subnet_or_none));
    if (setup_["network"].contains("ipv4_gateway"))
      TRY(ask_optional(
          "/network/ipv4_range", "Free addresses for OVN's routers, such as 192.0.2.100-192.0.2.199",
          [](const std::string& typed) { return typed.find('-') == typed.npos ? "use the form FIRST-LAST" : ""; }, ""));
    TRY(ask_optional("/network/ipv6_gateway", "IPv6 gateway of the uplink, such as 2001:db8::1/64",
                     check_subnet_or_none));
    return ask_optional("/network/dns_servers", "DNS servers, separated by commas (none: the gateways)", accepts_all);
  }

  /// Returns whether interfaces were chosen.
  outcome<bool> ask_interfaces(bool is_needed) {
    std::map<std::string, std::string> chosen;
    auto* question = is_needed ? "Interface: NAME for all servers, or SERVER:NAME"
                               : "Uplink interface: NAME for all servers, or SERVER:NAME (none: NAT on the hosts)";
    TRY(ask_.text(question, is_needed ? "" : "none", [&](const std::string& typed) {
      chosen.clear();
      return typed == "none" && !is_needed ? "" : read_interfaces(typed, chosen);
    }));
    for (auto& [server, interface] : chosen) server_named(server)["uplink"] = interface;
    return !chosen.empty();
  }

  const json& setup() const { return setup_; }

private:
  using disk_check = std::function<std::string(const std::vector<size_t>&)>;
  using disk_choices = std::vector<std::pair<std::string, json>>;

  json& server_named(const std::string& name) {
    auto& all = setup_["servers"];
    return *std::find_if(all.begin(), all.end(), [&](auto& one) { return text_of(one, "name") == name; });
  }

  void list_disks() const {
    std::vector<std::vector<std::string>> rows;
    for (auto& disk : disks_) {
      auto problem = text_of(disk.facts, "problem"), contents = text_of(disk.facts, "contents");
      auto properties = disk.facts.value("properties", json::object());
      rows.push_back({problem.empty() ? std::to_string(rows.size() + 1) : "", printable(disk.title()),
                      human_size(disk.facts.value("size", uint64_t{0})),
                      printable(text_of(properties, "type") + ' ' + text_of(properties, "model")),
                      printable(!problem.empty()   ? problem
                                : contents.empty() ? "free"
                                                   : "holds data (" + contents + ')')});
    }
    out_ << '\n' << to_table({"#", "DISK", "SIZE", "MODEL", "STATE"}, rows);
  }

  void list_interfaces() const {
    std::vector<std::vector<std::string>> rows;
    for (auto& [server, has] : inventories_)
      for (auto& one : has.value("interfaces", json::array())) {
        auto state = text_of(one, "problem"), addresses = listed(one, "addresses", " ");
        bool is_bridge = has_word("bridge openvswitch", text_of(one, "kind"));
        if (state.empty())
          state = addresses.empty() || is_bridge ? "free" : "has an address: OVN can use only a VLAN on it";
        rows.push_back({printable(server + ':' + text_of(one, "name")), printable(text_of(one, "kind")),
                        printable(addresses), printable(state + (one.value("carrier", false) ? "" : ", no carrier"))});
      }
    out_ << to_table({"INTERFACE", "TYPE", "ADDRESSES", "STATE"}, rows) << '\n';
  }

  /// Prints why not, for each server that cannot.
  bool can_run(const std::string& component, const std::string& title) const {
    bool out = true;
    for (auto& [server, has] : inventories_)
      for (auto& one : has.value("components", json::array()))
        if (text_of(one, "name") == component && !text_of(one, "problem").empty()) {
          out_ << printable(title + " is not available on " + server + ": " + text_of(one, "problem")) << '\n';
          out = false;
        }
    return out;
  }

  /// A number of the list, or SERVER:PATH, which may be a partition or another block device.
  outcome<size_t> disk_meant_by(const std::string& word) {
    if (auto number = parse_number<size_t>(word); number && *number >= 1 && *number <= disks_.size())
      return *number - 1;
    auto server = word.substr(0, word.find(':')), path = word.substr(std::min(server.size() + 1, word.size()));
    if (!inventories_.contains(server) || path.empty())
      return fail(fault::invalid, '"' + word + "\" is neither a number of the list nor SERVER:PATH");
    auto has = TRY(source_(server, {path}));
    for (auto& disk : has["disks"]) {
      if (auto& aliases = disk["aliases"];
          text_of(disk, "path") != path && std::find(aliases.begin(), aliases.end(), path) == aliases.end())
        continue;
      offered_disk found{server, disk};
      auto known = std::ranges::find(disks_, found.title(), &offered_disk::title);
      if (known == disks_.end()) known = disks_.insert(known, found);
      return known - disks_.begin();
    }
    return fail(fault::not_found, word + " does not exist");
  }

  outcome<std::vector<size_t>> read_disks(const std::string& typed) {
    std::set<size_t> out;
    for (size_t i = 0; typed == "all" && i < disks_.size(); ++i)
      if (disks_[i].is_free()) out.insert(i);
    for (auto& word : has_word("all none", typed) ? std::vector<std::string>{} : typed_words(typed)) {
      auto index = TRY(disk_meant_by(word));
      if (auto& disk = disks_[index]; !disk.is_usable())
        return fail(fault::invalid,
                    disk.title() + ' ' + (disk.is_taken ? "is chosen already" : text_of(disk.facts, "problem")));
      out.insert(index);
    }
    return std::vector<size_t>{out.begin(), out.end()};
  }

  // "all" takes only the disks without data. Each other one needs its own consent.
  outcome<disk_choices> ask_disks(const std::string& question, const std::string& fallback, const disk_check& check) {
    for (;;) {
      std::vector<size_t> chosen;
      TRY(ask_.text(question + " (numbers, SERVER:PATH, all or none)", fallback, [&](const std::string& typed) {
        auto read = read_disks(typed);
        return read ? check(chosen = *read) : printable(read.error().message);
      }));
      disk_choices out;
      for (auto index : chosen) {
        auto& disk = disks_[index];
        bool wipes = !disk.is_free();
        if (wipes &&
            !TRY(ask_.yes_no(
                printable(disk.title() + " holds data (" + text_of(disk.facts, "contents") + "). Wipe it?"), false)))
          break;
        out.emplace_back(disk.server, json{{"path", text_of(disk.facts, "path")}, {"wipe", wipes}});
      }
      if (out.size() < chosen.size()) continue;
      for (auto index : chosen) disks_[index].is_taken = true;
      return out;
    }
  }

  /// Returns what is wrong. SERVER:NAME takes precedence over a bare name.
  std::string read_interfaces(const std::string& typed, std::map<std::string, std::string>& into) const {
    for (auto& word : typed_words(typed)) {
      auto colon = word.find(':');
      if (colon != word.npos && !inventories_.contains(word.substr(0, colon)))
        return "there is no server " + printable(word.substr(0, colon));
      if (colon != word.npos) into[word.substr(0, colon)] = word.substr(colon + 1);
      for (auto& [server, has] : inventories_)
        if (colon == word.npos) into.try_emplace(server, word);
    }
    for (auto& [server, has] : inventories_) {
      auto all = has.value("interfaces", json::array());
      auto is_it = [&, &name = into[server]](auto& one) {
        return text_of(one, "name") == name && text_of(one, "problem").empty();
      };
      if (std::none_of(all.begin(), all.end(), is_it)) return "name a usable interface of " + printable(server);
    }
    return {};
  }

  outcome<void> ask_optional(const char* field, const std::string& question,
                             const std::function<std::string(const std::string&)>& check,
                             const char* fallback = "none") {
    if (auto typed = TRY(ask_.text(question, fallback, check)); typed != "none")
      setup_[json::json_pointer{field}] = typed;
    return {};
  }

  questions& ask_;
  std::ostream& out_;
  const inventory_source& source_;
  std::map<std::string, json> inventories_;
  std::vector<offered_disk> disks_;
  json setup_ = json::object();
};

} // namespace

outcome<json> ask_new_cloud(questions& ask, std::ostream& out, const std::vector<std::string>& servers,
                            const inventory_source& source) {
  cloud_dialogue dialogue{ask, out, source};
  TRY(dialogue.introduce(servers));
  TRY(dialogue.ask_local_disks(false));
  if (TRY(dialogue.ask_ceph_disks())) TRY(dialogue.ask_ceph_options());
  TRY(dialogue.ask_network());
  return dialogue.setup();
}

outcome<json> ask_further_servers(questions& ask, std::ostream& out, const std::vector<std::string>& servers,
                                  const inventory_source& source, const cloud_shape& shape) {
  cloud_dialogue dialogue{ask, out, source};
  TRY(dialogue.introduce(servers));
  if (shape.has_local_disks) TRY(dialogue.ask_local_disks(true));
  if (shape.has_ceph) TRY(dialogue.ask_ceph_disks());
  if (shape.has_interfaces) TRY(dialogue.ask_interfaces(true));
  return dialogue.setup();
}

} // namespace troupe
