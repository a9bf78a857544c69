#include "actors/config/server_keys.hpp"
#include "actors/messaging/cluster_view.hpp"
#include "actors/networks/host_services.hpp"
#include "actors/networks/zone_contents.hpp"
#include "actors/records/network_records.hpp"
#include "messages/try.hpp"
#include "net/small_file.hpp"
#include "runtime/listen_address.hpp"

#include <filesystem>
#include <sys/stat.h>

namespace troupe {
namespace {

bool has_zones(const snapshot& records) {
  return !server_text(records, "core.dns_address").empty() || !keys_of(records, network_tables().zones).empty() ||
         !keys_of(records, table::counters, zone_serial_prefix).empty();
}

// The file holds TSIG secrets. troupe-dns reads it as nobody within its root, whose parent only root can enter.
outcome<bool> write_zone_file(const std::string& dir, const std::string& text) {
  for (auto [path, mode] : {std::pair{dir, 0700}, {dir + "/root", 0755}})
    if ((::mkdir(path.c_str(), 0700) != 0 && errno != EEXIST) || ::chmod(path.c_str(), static_cast<mode_t>(mode)) != 0)
      return fail_errno(errno, "Cannot create " + path);
  return update_file(dir + "/root/zones", text, 0644);
}

// Only the leader raises serials. The other members keep their file until they have its commit.
outcome<host_service::plan> prepare_zones(const services& with, const std::string& dir) {
  constexpr uint16_t dns_port = 53;
  auto records = with.db.read();
  auto address = server_text(records, "core.dns_address");
  bool leads = !is_clustered(records) || with.cluster->now().leads();
  host_service::plan out;
  if (address.empty() && !leads) return out;
  auto contents = read_zone_contents(records);
  out.is_ready = contents.serials.writes.empty();
  if (leads) out.to_commit = std::move(contents.serials);
  if (address.empty() || !out.is_ready) return out;
  out.reload = TRY(write_zone_file(dir, contents.text));
  out.spec.command = {dns_program(), dir + "/root"};
  for (auto& one : TRY(parse_listen_addresses(address, dns_port)))
    out.spec.command.insert(out.spec.command.end(), {host_of(one.text), std::to_string(one.port())});
  out.spec.reason = [](int code) {
    return std::string_view{code == 2 ? "that another program uses core.dns_address" : ""};
  };
  return out;
}

} // namespace

std::string dns_program() {
  return std::filesystem::read_symlink("/proc/self/exe").parent_path().string() + "/troupe-dns";
}

const host_service zone_service{
    "dns", {"Network zones are not served", schema::Warning::Severity::HIGH}, has_zones, prepare_zones};

} // namespace troupe
