#include "backends/storage/ceph/helper/ceph_library.hpp"

#include <cerrno>
#include <cstring>
#include <dlfcn.h>

namespace troupe::ceph {
namespace {

// Without the timeouts, a call waits for as long as the cluster is down.
constexpr std::pair<const char*, const char*> settings[] = {
    {"client_mount_timeout", "10"},
    {"rados_mon_op_timeout", "30"},
    {"rados_osd_op_timeout", "30"},
    {"admin_socket", ""},
    {"log_file", ""},
    {"rbd_cache", "false"},
    {"rbd_blocklist_on_break_lock", "true"},
};

} // namespace

void* symbol(const char* name) {
  static void* library = dlopen("librbd.so.1", RTLD_NOW);
  if (!library) throw failure{ELIBACC, "librbd is not installed; install ceph-common"};
  void* found = dlsym(library, name);
  return found ? found : throw failure{ENOSYS, std::string{"librbd lacks "} + name};
}

rados_t connection::cluster() {
  if (cluster_) return cluster_;
  std::string name = site_.at("cluster"), user = "client." + site_.at("user").get<std::string>();
  auto file = "/etc/ceph/" + name + ".conf";
  rados_t made = nullptr;
  checked(CEPH(rados_create2)(&made, name.c_str(), user.c_str(), 0));
  if (int result = CEPH(rados_conf_read_file)(made, file.c_str()); result < 0)
    throw failure{ENOTCONN, "cannot read " + file + ": " + std::strerror(-result)};
  for (auto [key, value] : settings) checked(CEPH(rados_conf_set)(made, key, value));
  if (int result = CEPH(rados_connect)(made); result < 0)
    throw failure{ENOTCONN, "cannot connect to the Ceph cluster " + name + " as " + user + ": " +
                                (result == -ENOENT ? "its key is missing" : std::strerror(-result))};
  return cluster_ = made;
}

rados_ioctx_t connection::pool() {
  if (pool_) return pool_;
  std::string name = site_.at("pool");
  rados_ioctx_t made = nullptr;
  int result = CEPH(rados_ioctx_create)(cluster(), name.c_str(), &made);
  if (result == -ENOENT) throw failure{ENXIO, "the OSD pool " + name + " does not exist"};
  checked(result);
  CEPH(rados_set_pool_full_try)(made); // a full pool fails writes instead of blocking them, and allows deletions
  return pool_ = made;
}

} // namespace troupe::ceph
