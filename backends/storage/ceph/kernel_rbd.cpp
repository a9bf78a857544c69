#include "backends/storage/ceph/ceph_calls.hpp"
#include "backends/storage/ceph/rbd_mapper.hpp"
#include "backends/storage/pool_layout.hpp"
#include "backends/storage/run_program.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

const std::string rbd_bus = "/sys/bus/rbd", rbd_node_prefix = "/dev/rbd";

std::string rbd_attribute(const std::string& number, const char* name) {
  return std::string{trimmed(read_whole_file(rbd_bus + "/devices/" + number + '/' + name).value_or(""))};
}

class kernel_mapper final : public rbd_mapper {
public:
  bool is_supported() const override {
    return is_installed("rbd") && (access(rbd_bus.c_str(), F_OK) == 0 || run_program({"modprobe", "--dry-run", "rbd"}));
  }

  // Each mapping is a client of its own, so blocklisting it spares the host's other volumes.
  outcome<rbd_mapping> map(ceph_calls& calls, const std::string& id, int lock) const override {
    if (access(rbd_bus.c_str(), F_OK) != 0) TRY(run_program({"modprobe", "rbd"}));
    std::string number =
        TRY(calls.call_worker("map", {{"id", id}}, "Cannot map the RBD image", lock, ceph_change_deadline));
    rbd_mapping made{rbd_node_prefix + number, rbd_attribute(number, "client_addr")};
    if (rbd_attribute(number, "image_id") == id) return made;
    static_cast<void>(unmap(made));
    return fail(fault::backend_failed, "The RBD image was renamed while it was being mapped");
  }

  std::vector<rbd_mapping> mappings(const ceph_site& site, const std::string& id) const override {
    std::vector<rbd_mapping> out;
    for (auto& number : read_names(rbd_bus + "/devices").value_or(std::vector<std::string>{}))
      if (rbd_attribute(number, "image_id") == id && rbd_attribute(number, "pool") == site.pool)
        out.push_back({rbd_node_prefix + number, rbd_attribute(number, "client_addr")});
    return out;
  }

  outcome<void> unmap(const rbd_mapping& mapping) const override {
    auto number = mapping.node.substr(rbd_node_prefix.size());
    if (rbd_attribute(number, "client_addr") != mapping.client) return {}; // the number is another mapping's by now
    auto control = open_path(rbd_bus + "/remove_single_major", O_WRONLY);
    if (!control) control = TRY(open_path(rbd_bus + "/remove", O_WRONLY));
    if (::write(control->get(), number.data(), number.size()) >= 0 || errno == ENOENT) return {};
    if (errno == EBUSY) return fail(fault::in_use, "The device " + mapping.node + " is still open");
    return fail_errno(errno, "Cannot unmap " + mapping.node);
  }
};

} // namespace

const rbd_mapper& kernel_rbd() {
  static const kernel_mapper mapper;
  return mapper;
}

} // namespace troupe
