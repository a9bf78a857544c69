#include "cli/base/arriving_file.hpp"
#include "cli/base/fields.hpp"
#include "cli/takeover/steps.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"

#include <filesystem>
#include <sys/stat.h>

namespace troupe {
namespace {

constexpr const char* identity_file_names[] = {"server.key", "server.crt", "server.ca", "ca.crl"};

} // namespace

outcome<nlohmann::json> read_identity_files(const std::string& directory) {
  auto out = nlohmann::json::object();
  for (std::string name : identity_file_names)
    if (auto path = std::filesystem::path{directory} / name; std::filesystem::exists(path))
      out[name] = TRY(read_whole_file(path));
  return out;
}

outcome<void> present_as(const takeover_journal& journal, const nlohmann::json& identity_files, bool serves_socket) {
  auto files = identity_files;
  if (serves_socket) files["former-socket"] = std::to_string(journal.old.group) + ' ' + journal.old.socket + '\n';
  auto& directory = journal.state_directory();
  auto store = [&](const std::string& name) -> outcome<void> {
    if (files.contains(name))
      return replace_file(directory, name, text_of(files, name), name == "server.key" ? 0600 : 0644);
    std::filesystem::remove(directory + '/' + name);
    return {};
  };
  for (auto* name : identity_file_names) TRY(store(name));
  TRY(store("former-socket"));
  TRY(sync_folder(directory));
  return ask_daemon(journal.daemon(), "listen", nlohmann::json::object()).map([](auto&&) {});
}

outcome<void> copy_leases(const nlohmann::json& inventory, const std::string& from, const std::string& to) {
  constexpr const char* file = "dnsmasq.leases";
  for (auto& network : inventory.at("networks")) {
    auto own = "/networks/" + text_of(network, "name") + '/';
    if (text_of(network, "type") != "bridge" || !std::filesystem::exists(from + own + file)) continue;
    auto leases = TRY(read_whole_file(from + own + file));
    mkdir((to + own).c_str(), 0711);
    TRY(std::filesystem::exists(to + own + file) ? replace_file_as_it_was(to + own, file, leases)
                                                 : replace_file(to + own, file, leases));
  }
  return {};
}

} // namespace troupe
