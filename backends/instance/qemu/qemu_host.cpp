#include "backends/instance/qemu/qemu_host.hpp"

#include "backends/host/program_versions.hpp"
#include "backends/host/replace_file.hpp"
#include "backends/instance/lxc/proc_facts.hpp"
#include "backends/instance/qemu/direct_boot.hpp"
#include "backends/instance/qemu/helper/start_order.hpp"
#include "backends/instance/qemu/launch.hpp"
#include "backends/instance/qemu/machine_layout.hpp"
#include "backends/storage/run_program.hpp"
#include "runtime/base/text.hpp"

#include <fstream>
#include <sstream>
#include <sys/stat.h>

namespace troupe::qemu {
namespace {

constexpr std::string_view own_architecture = TROUPE_HOST_ARCHITECTURE;
constexpr std::chrono::seconds first_probe_wait{2}; // requests for the server's info wait no longer for the probe

std::string emulator() {
  auto* arch = find_architecture(own_architecture);
  return find_program(arch ? arch->program : "qemu-system-" + std::string{own_architecture});
}

/// From "address sizes : 46 bits physical, 48 bits virtual", which only x86 has.
unsigned read_address_bits() {
  std::ifstream in{"/proc/cpuinfo"};
  unsigned bits = 0;
  for (std::string line; std::getline(in, line);)
    if (std::sscanf(line.c_str(), "address sizes : %u", &bits) == 1) return bits;
  return machine_host{}.address_bits;
}

/// Another one after each upgrade. Empty: there is none.
std::string identity_of_program() {
  struct stat found {};
  if (::stat(emulator().c_str(), &found) != 0) return {};
  std::string out;
  for (auto each : {int64_t(found.st_ino), found.st_size, found.st_mtim.tv_sec, found.st_mtim.tv_nsec})
    out += std::to_string(each) + ":";
  return out;
}

/// From "QEMU emulator version 7.2.22 (Debian ...)". Empty: it is not installed, or has no SPICE.
std::string ask_version(bool with_spice) {
  if (emulator().empty()) return {};
  std::vector<std::string> words{emulator(), "--version"};
  if (with_spice) words.insert(words.begin() + 1, {"-spice", "disable-ticketing=on"});
  return version_in(run_program(std::move(words)).value_or(""));
}

// A QEMU may lack the type of the last boot: it is an older one, or has dropped that type.
outcome<std::string> machine_type_for(const config_map& config, const architecture& arch) {
  auto wanted = get(config, "boot.machine_type");
  std::string type{wanted.empty() ? get(config, machine_type_key) : wanted};
  if (type.empty() || type == "latest") return "";
  auto family = std::string{split(arch.machine, ',').front()} + '-';
  if (type.find(family) != std::string::npos && type.find(' ') == std::string::npos &&
      description_by({arch.program, "-machine", "help"}).find('\n' + type + ' ') != std::string::npos)
    return type;
  if (wanted.empty()) return "";
  return fail(fault::unsupported, "boot.machine_type must be latest, or a type with \"" + family +
                                      "\" and a version from: " + arch.program + " -machine help");
}

} // namespace

/// What lacks SPICE is asked each time: that is a package of its own on Debian 13.
qemu_host::saying qemu_host::ask(const std::string& kept) {
  auto identity = identity_of_program();
  std::istringstream before{lxc::read_small(kept)};
  std::string of, version;
  if (before >> of >> version && of == identity) return {version, true};
  version = ask_version(true);
  if (version.empty()) return {ask_version(false), false};
  if (!identity.empty()) static_cast<void>(replace_file(kept, identity + " " + version + "\n")); // else: next time
  return {version, true};
}

qemu_host::qemu_host(std::string helper, const std::string& directory)
    : helper_{std::move(helper)}, address_bits_{std::async(std::launch::deferred, read_address_bits)},
      said_{std::async(std::launch::async, ask, directory + "/.qemu-version")},
      first_probe_due_{std::chrono::steady_clock::now() + first_probe_wait},
      first_probe_{std::async(std::launch::async, [this] {
        if (!identity_of_program().empty()) static_cast<void>(check_kvm()); // each start of a VM reports its own result
      })} {}

outcome<void> qemu_host::check_kvm() const {
  if (kvm_ == kvm_support::works) return {};
  auto result = probe(helper_);
  auto unknown = kvm_support::unknown;
  if (result)
    kvm_ = kvm_support::works;
  else if (result.error().code == fault::unsupported)
    kvm_.compare_exchange_strong(unknown, kvm_support::missing);
  return result;
}

std::string_view qemu_host::accelerator() const {
  if (kvm_ == kvm_support::unknown) first_probe_.wait_until(first_probe_due_);
  const kvm_support known = kvm_;
  if (known == kvm_support::unknown) return {};
  return known == kvm_support::works ? "kvm" : "tcg";
}

bool qemu_host::spice() const {
  if (!spice_) spice_ = said_.get().spice || !ask_version(true).empty();
  return spice_;
}

abilities qemu_host::processor(const architecture& arch, bool kvm) const {
  std::lock_guard hold{lock_};
  auto& known = processors_[{std::string{arch.name}, kvm}];
  if (known.empty()) known = probe_abilities(arch, kvm);
  return known;
}

abilities qemu_host::cpu_features() const {
  auto* arch = find_architecture(own_architecture);
  return arch ? processor(*arch, check_kvm().has_value()) : abilities{};
}

outcome<std::string> qemu_host::agent_for(const std::string& architecture, const std::string& own) {
  if (architecture == own_architecture || own.empty()) return own;
  auto path = own.substr(0, own.rfind('/') + 1) + "../agents/" + architecture;
  if (::access(path.c_str(), R_OK) == 0) return path;
  return fail(fault::unsupported,
              "The agent for " + architecture + " guests is missing (" + path + "); install the package troupe-agents");
}

machine_host qemu_host::measures() const {
  machine_host out;
  out.topology = topology_.get();
  out.address_bits = address_bits_.get();
  out.memory = facts.memory;
  out.cpus = facts.cpus;
  if (facts.huge_page > 0) out.huge_page = facts.huge_page;
  return out;
}

outcome<machine_host> qemu_host::offer(const boot_plan& plan, const machine_layout* layout) const {
  auto out = measures();
  bool is_known = find_architecture(plan.architecture) != nullptr; // else the command line is refused
  if (is_known && plan.architecture != own_architecture && !is_true(get(plan.config, "boot.emulation")))
    return fail(fault::invalid,
                "A VM of the architecture " + plan.architecture + " runs on this host only with boot.emulation=true");
  auto kvm = plan.architecture == own_architecture
                 ? check_kvm()
                 : fail(fault::unsupported, "KVM does not run guests of the architecture " + plan.architecture);
  if (!kvm && kvm.error().code != fault::unsupported)
    return fail(fault::backend_failed, "Cannot test whether KVM works: " + kvm.error().message);
  if (!kvm) out.no_kvm_reason = kvm.error().message;
  out.kvm = kvm && !(layout != nullptr && layout->emulated); // KVM cannot provide the emulator's CPU model
  out.first_descriptor = first_descriptor;
  out.spice = !is_micro(plan.config) && spice();
  out.layout = layout;
  if (is_known) {
    const auto& arch = *find_architecture(plan.architecture);
    auto installed = version_of_program(arch.program);
    out.qemu_major = parse_number<int>(installed.substr(0, installed.find('.'))).value_or(0);
    out.before_qemu_7_2 = is_older(installed, "7.2");
    if (layout == nullptr) out.machine_type = TRY(machine_type_for(plan.config, arch));
  }
  if (auto* architecture = find_architecture(plan.architecture);
      architecture != nullptr && architecture->is_x86() && (layout != nullptr || !plan.cpu_features.empty()))
    out.processor = processor(*architecture, out.kvm);
  return out;
}

machine_news accelerator_news(const boot_plan& plan, const machine_host& host) {
  auto& key = plan.key;
  if (plan.architecture != own_architecture) return {key, "foreign", ""};
  if (!host.no_kvm_reason.empty()) return {key, "no-kvm", host.no_kvm_reason};
  return {key, host.kvm ? "kvm" : "resumed-emulated", ""};
}

} // namespace troupe::qemu
