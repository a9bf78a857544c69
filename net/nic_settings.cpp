#include "net/nic_settings.hpp"

#include "messages/try.hpp"
#include "net/small_file.hpp"
#include "runtime/base/text.hpp"

#include <filesystem>
#include <fstream>
#include <sys/stat.h>

namespace troupe {
namespace {

constexpr char settings_directory[] = "/run/troupe/links";

// Several network namespaces may share /run.
std::string settings_note(const std::string& name) {
  struct stat space {};
  ::stat("/proc/thread-self/ns/net", &space);
  return std::string{settings_directory} + '/' + std::to_string(space.st_ino) + '.' + name;
}

// Many drivers change the MAC address only while the interface is down.
outcome<void> change_settings(nl_sock* socket, rtnl_link* link, const std::string& hwaddr, uint32_t mtu) {
  if (!hwaddr.empty()) TRY(netlink::set_link(socket, link, {.up = false}));
  return netlink::set_link(socket, link, {.hwaddr = hwaddr, .mtu = mtu, .up = netlink::is_up(link)});
}

} // namespace

outcome<void> override_link_settings(nl_sock* socket, const nic_link& nic) {
  restore_link_settings(socket, nic.parent);
  auto link = TRY(netlink::need_link(socket, nic.parent));
  auto hwaddr = netlink::hwaddr_of(link.get());
  auto mtu = rtnl_link_get_mtu(link.get());
  if (nic.hwaddr.empty() || lower(nic.hwaddr) == hwaddr) hwaddr.clear();
  if (nic.mtu == 0 || nic.mtu == mtu) mtu = 0;
  if (hwaddr.empty() && mtu == 0) return {};
  std::error_code reported_below;
  std::filesystem::create_directories(settings_directory, reported_below);
  TRY(update_file(settings_note(nic.parent), std::to_string(mtu) + ' ' + hwaddr));
  return change_settings(socket, link.get(), hwaddr.empty() ? "" : nic.hwaddr, nic.mtu);
}

void restore_link_settings(nl_sock* socket, const std::string& name) {
  auto note = settings_note(name);
  std::ifstream in{note};
  uint32_t mtu = 0;
  std::string hwaddr;
  if (!(in >> mtu)) return;
  in >> hwaddr;
  auto link = netlink::need_link(socket, name);
  std::error_code ignored;
  if (link && change_settings(socket, link->get(), hwaddr, mtu)) std::filesystem::remove(note, ignored);
}

} // namespace troupe
