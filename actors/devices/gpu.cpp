#include "actors/devices/cdi_setup.hpp"
#include "actors/devices/hardware.hpp"
#include "actors/devices/node_device.hpp"
#include "runtime/base/text.hpp"
#include "runtime/base/uuid.hpp"

namespace troupe {
namespace {

constexpr device_kind_spec gpu_kinds[] = {
    {"gpu", "restricted.devices.gpu",
     "For a container the nodes of all GPUs that match, or a CDI device; for a VM the first free GPU that matches"},
};

constexpr value_form gpu_id{
    "string", "a whole number, or a CDI name like nvidia.com/gpu=0",
    [](std::string_view value) { return is_well_formed(forms::whole, value) || is_cdi_name(value); }};
constexpr value_form mdev_type{"string", "the name of a type of mediated device", [](std::string_view value) {
                                 auto is_plain = [](unsigned char c) {
                                   return std::isalnum(c) || c == '-' || c == '_' || c == '.';
                                 };
                                 return std::ranges::all_of(value, is_plain) && !value.starts_with('.');
                               }};
constexpr std::string_view mig_by_cdi = "select the partition by its CDI name, as in id=nvidia.com/gpu=0:1";

// clang-format off
constexpr config_key gpu_options[] = {
    {"gid", forms::whole, "0", "Containers: group of the nodes"},
    {"gputype", forms::text, "physical", "The whole GPU, or for a VM a mediated device or a virtual function of it",
     {.choices = "physical mdev sriov"}},
    {"id", gpu_id, "", "DRM number of the GPU; for containers also a CDI name, such as nvidia.com/gpu=0"},
    {"mdev", mdev_type, "", "Type of the mediated device, such as i915-GVTg_V5_4"},
    {"mig.*", forms::text, "", "MIG partition", {.refused = mig_by_cdi}},
    {"mode", forms::mode, "0660", "Containers: mode of the nodes"},
    {"pci", forms::line, "", "Address on the PCI bus"},
    {"productid", forms::text, "", "Product ID, as four hexadecimal digits"},
    {"uid", forms::whole, "0", "Containers: owner of the nodes"},
    {"vendorid", forms::text, "", "Vendor ID, as four hexadecimal digits"},
};
// clang-format on

/// `is_number(N)`: whether it is DRM's number N.
template <class IsNumber>
bool is_selected(const device_ref& it, const std::string& address, const std::string& vendor,
                 const std::string& product, IsNumber is_number) {
  auto same = [&](const char* option, const std::string& value) {
    return !it.has(option) || lower(it.get(option)) == lower(value);
  };
  return same("vendorid", vendor) && same("productid", product) &&
         (!it.has("pci") || pci_address(it.get("pci")) == address) && (!it.has("id") || is_number(it.number("id")));
}

// The other functions of its slot, such as its sound device, go with it if they are in its IOMMU group.
outcome<std::vector<device_claim>> claim_whole_gpu(const host_device& it, const device_claims& taken,
                                                   const pci_device& gpu) {
  auto slot = gpu.address.substr(0, gpu.address.find('.'));
  std::vector<device_claim> out{};
  std::vector<std::string> together;
  out.push_back(TRY(claim_of_pci(taken, gpu)));
  for (auto& other : pci_bus{}.group_of(gpu)) {
    if (other.address == gpu.address || !other.address.starts_with(slot) || !other.physical_function.empty()) continue;
    out.push_back(TRY(claim_of_pci(taken, other)));
    together.push_back(other.address);
  }
  return check_iommu_group(it, taken, gpu, together).map([&] { return out; });
}

outcome<std::vector<device_claim>> claim_gpu(const host_device& it, const device_claims& taken, const pci_device& gpu) {
  auto type = option_of(it.config, "gputype");
  if (type == "physical") return claim_whole_gpu(it, taken, gpu);
  if (type == "sriov") return claim_of_free_function(it, taken, gpu).map([](auto&& one) { return std::vector{one}; });
  std::string mdev{it.get("mdev")};
  auto parent = TRY(pci_bus{}.mdev_parent(gpu, mdev));
  return std::vector<device_claim>{{"mdev", make_uuid_v4(), {{"gpu", parent.address}, {"type", mdev}}}};
}

outcome<pci_plan> take_gpu(const host_device& it) {
  auto choose = [&](const device_claims& taken) {
    outcome<std::vector<device_claim>> out = fail(fault::invalid, "the host has no such gpu device");
    for (auto& gpu : pci_bus{}.all()) {
      auto is_number = [&](uint32_t number) {
        return std::ranges::count(pci_bus::names_in(gpu, "drm"), "card" + std::to_string(number)) > 0;
      };
      bool is_candidate = gpu.is_gpu() && (it.has("pci") || gpu.physical_function.empty());
      if (!out && is_candidate && is_selected(it, gpu.address, gpu.vendor, gpu.product, is_number))
        out = claim_gpu(it, taken, gpu);
    }
    return out;
  };
  return it.named(claim_hardware(it, choose).and_then([&](auto&& claims) { return prepare_for_vm(it, claims); }));
}

class gpu_device final : public node_device {
public:
  using node_device::node_device;

  outcome<void> validate(const device_ref& it) const override {
    TRY(check_hexadecimal_ids(it));
    if ((it.get("gputype") == "mdev") != it.has("mdev")) return it.bad("gputype=mdev and \"mdev\" need each other");
    if (is_cdi_device(it.config))
      return it.forbid({"pci", "vendorid", "productid"}, "cannot be combined with a CDI name");
    return it.has("pci") ? it.forbid({"id", "vendorid", "productid"}, "cannot be combined with \"pci\"")
                         : outcome<void>{};
  }

  outcome<void> validate_for(const device_ref& it, schema::InstanceType type, const expansion&) const override {
    bool vm = type == schema::InstanceType::VIRTUAL_MACHINE;
    if (vm && is_cdi_device(it.config)) return it.bad("a CDI name is for containers only");
    if (vm || option_of(it.config, "gputype") == "physical") return {};
    return it.bad("gputype=" + std::string{it.get("gputype")} + " is for virtual machines only");
  }

  bool follows_host(const config_map&) const override { return true; }
  bool is_passthrough(const config_map&) const override { return true; }

  outcome<std::vector<node_plan>> find_nodes(const device_ref& it) const override {
    bool by_cdi = is_cdi_device(it.config);
    std::vector<node_plan> out;
    auto nodes = by_cdi ? TRY(cdi_edits_of(it)).nodes : gpu_nodes();
    for (auto& node : nodes)
      if (by_cdi ||
          is_selected(it, node.pci, node.vendor, node.product, [&](auto number) { return number == node.card; }))
        out.push_back(node_for(it, node.path, node.type, node.major, node.minor));
    if (out.empty() && !by_cdi) return it.bad("the host has no such gpu device");
    return out;
  }

  outcome<void> probe(const host_device& it, boot_plan& plan) const override {
    return it.change.is_vm() ? outcome<void>{} : node_device::probe(it, plan);
  }
  outcome<void> add_to(const host_device& it, boot_plan& plan) const override { return add_cdi_mounts(it, plan); }
  outcome<void> take_hardware(const host_device& it, boot_plan& plan) const override {
    if (it.change.is_vm()) plan.pci.push_back(TRY(take_gpu(it)));
    return {};
  }
  outcome<void> set_up_inside(const host_device& it) const override { return link_cdi_libraries(it); }

  outcome<void> plug(const host_device& it) const override {
    if (it.change.is_vm()) return it.named(it.driver().plug(it.change.who, TRY(take_gpu(it))));
    TRY(node_device::plug(it));
    return plug_cdi_mounts(it).and_then([&] { return link_cdi_libraries(it); });
  }
  outcome<void> unplug(const host_device& it) const override {
    if (it.change.is_vm()) return unplug_from_vm(it);
    return node_device::unplug(it).and_then([&] { return unplug_cdi_mounts(it); });
  }
  outcome<void> refresh(const host_device& it) const override {
    return it.change.is_vm() ? outcome<void>{} : node_device::refresh(it);
  }
};
constexpr gpu_device the_gpu_device{gpu_kinds, gpu_options};

} // namespace

const device_type& gpu_type = the_gpu_device;

} // namespace troupe
