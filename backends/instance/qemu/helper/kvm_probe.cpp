#include "backends/instance/qemu/helper/kvm_probe.hpp"

#ifdef __x86_64__

#include "messages/unique_fd.hpp"

#include <cerrno>
#include <csignal>
#include <cstring>
#include <fcntl.h>
#include <linux/kvm.h>
#include <string>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/time.h>
#include <unistd.h>

namespace troupe::qemu {
namespace {

constexpr size_t memory_size = 1 << 20;
// Where things lie in the guest's memory.
constexpr uint64_t tables = 0x1000, code = 0x8000, data = 0x9000;
constexpr uint64_t far_data = 0x4000000000; // virtual, the same page as `data`; only a page table leads there
constexpr uint8_t answer_port = 0x5a;
constexpr uint32_t right_answer = 42;
// The guest needs microseconds. The limit counts CPU time, so that a busy host is not taken for one without KVM.
constexpr time_t guest_cpu_seconds = 10;

// Older kernel headers declare flexible arrays with an empty struct, which has a size in C++. `kvm_cpuid2` then has 12
// bytes instead of 8, and the ioctl numbers that contain its size are unknown to the kernel. So both are declared here.
struct cpuid_header {
  uint32_t count, padding;
};
struct cpuid_table {
  static constexpr uint32_t capacity = 256; // the kernel's limit
  cpuid_header header{capacity, 0};
  kvm_cpuid_entry2 entries[capacity]{};
};
constexpr unsigned long get_supported_cpuid = _IOWR(KVMIO, 0x05, cpuid_header);
constexpr unsigned long set_cpuid = _IOW(KVMIO, 0x90, cpuid_header);
static_assert(get_supported_cpuid == 0xc008ae05 && set_cpuid == 0x4008ae90 && offsetof(cpuid_table, entries) == 8);

volatile std::sig_atomic_t out_of_time = 0;

// xmm0 = {6, 6, 6, 6}, times 7 through memory, and out with the lowest word.
constexpr uint8_t program[] = {
    0x48, 0xbb,        0x00, 0x00, 0x00, 0x00, 0x40, 0x00, 0x00, 0x00, // mov rbx, far_data
    0xb8, 0x06,        0x00, 0x00, 0x00,                               // mov eax, 6
    0x66, 0x0f,        0x6e, 0xc0,                                     // movd xmm0, eax
    0x66, 0x0f,        0x70, 0xc0, 0x00,                               // pshufd xmm0, xmm0, 0
    0x0f, 0x11,        0x03,                                           // movups [rbx], xmm0
    0x8b, 0x43,        0x0c,                                           // mov eax, [rbx + 12]
    0x6b, 0xc0,        0x07,                                           // imul eax, eax, 7
    0xe7, answer_port,                                                 // out answer_port, eax
    0xf4,                                                              // hlt
};

tl::unexpected<error> unusable(const std::string& why) {
  return fail(fault::unsupported, "/dev/kvm does not run virtual machines here: " + why);
}

tl::unexpected<error> call_failed(const char* call) {
  const int code = errno;
  return unusable(std::string{call} + ": " + std::strerror(code));
}

struct mapping {
  void* at = MAP_FAILED;
  size_t size = 0;
  mapping(int fd, size_t bytes, int flags)
      : at{::mmap(nullptr, bytes, PROT_READ | PROT_WRITE, flags, fd, 0)}, size{bytes} {}
  mapping(const mapping&) = delete;
  ~mapping() {
    if (at != MAP_FAILED) ::munmap(at, size);
  }
};

void put_entry(uint8_t* memory, uint64_t table, uint64_t index, uint64_t target) {
  constexpr uint64_t present_and_writable = 3;
  uint64_t entry = target | present_and_writable;
  std::memcpy(memory + table + index * sizeof entry, &entry, sizeof entry);
}

/// Four levels of tables: one way to the code, where it is, and one to the data, at `far_data`.
void fill_memory(uint8_t* memory) {
  std::memcpy(memory + code, program, sizeof program);
  constexpr uint64_t page = 0x1000;
  auto table = [](uint64_t n) { return tables + n * page; };
  put_entry(memory, table(0), 0, table(1));
  put_entry(memory, table(1), 0, table(2));
  put_entry(memory, table(2), 0, table(3));
  put_entry(memory, table(3), code / page, code);
  put_entry(memory, table(1), (far_data >> 30) & 511, table(4));
  put_entry(memory, table(4), 0, table(5));
  put_entry(memory, table(5), 0, data);
}

bool enter_long_mode(int cpu) {
  kvm_sregs system{};
  if (::ioctl(cpu, KVM_GET_SREGS, &system) < 0) return false;
  kvm_segment flat{};
  flat.limit = ~0U;
  flat.present = flat.s = flat.g = 1;
  system.cs = flat;
  system.cs.type = 11; // code, readable
  system.cs.selector = 8;
  system.cs.l = 1;
  flat.type = 3; // data, writable
  flat.selector = 16;
  flat.db = 1;
  system.ds = system.es = system.fs = system.gs = system.ss = flat;
  system.cr3 = tables;
  system.cr4 = 1 << 5 | 1 << 9 | 1 << 10;               // PAE, SSE and its exceptions
  system.cr0 = 1U << 31 | 1 << 5 | 1 << 4 | 1 << 1 | 1; // paging, protection
  system.efer = 1 << 8 | 1 << 10;                       // long mode, active
  kvm_regs registers{};
  registers.rip = code;
  registers.rflags = 2;
  return ::ioctl(cpu, KVM_SET_SREGS, &system) >= 0 && ::ioctl(cpu, KVM_SET_REGS, &registers) >= 0;
}

/// Gives the vCPU all features of the host, as QEMU does. Without them the kernel refuses long mode.
outcome<void> offer_features(int kvm, int cpu) {
  cpuid_table features;
  if (::ioctl(kvm, get_supported_cpuid, &features) < 0) return call_failed("KVM_GET_SUPPORTED_CPUID");
  if (::ioctl(cpu, set_cpuid, &features) < 0) return call_failed("KVM_SET_CPUID2");
  return {};
}

/// Interrupts KVM_RUN when the guest has used up its CPU time. The timer repeats, because a signal that arrives just
/// before the call does not interrupt it.
void limit_guest_time() {
  struct sigaction action {};
  action.sa_handler = [](int) { out_of_time = 1; };
  ::sigaction(SIGPROF, &action, nullptr);
  const itimerval timer{{1, 0}, {guest_cpu_seconds, 0}};
  ::setitimer(ITIMER_PROF, &timer, nullptr);
}

unique_fd create_vm(int kvm) {
  for (;;) {
    unique_fd vm{::ioctl(kvm, KVM_CREATE_VM, 0)};
    if (vm || errno != EINTR) return vm;
  }
}

outcome<void> run(int cpu, kvm_run& state) {
  uint32_t answer = 0;
  limit_guest_time();
  for (;;) {
    if (out_of_time != 0) return unusable("a test guest does not finish");
    if (::ioctl(cpu, KVM_RUN, 0) < 0) {
      if (errno == EINTR || errno == EAGAIN) continue;
      return call_failed("KVM_RUN");
    }
    if (state.exit_reason == KVM_EXIT_IO && state.io.port == answer_port) {
      std::memcpy(&answer, reinterpret_cast<char*>(&state) + state.io.data_offset, sizeof answer);
    } else if (state.exit_reason == KVM_EXIT_HLT) {
      if (answer == right_answer) return {};
      return unusable("a test guest computes a wrong result");
    } else {
      return unusable("a test guest stops with KVM exit reason " + std::to_string(state.exit_reason));
    }
  }
}

} // namespace

outcome<void> probe_kvm() {
  unique_fd kvm{::open("/dev/kvm", O_RDWR | O_CLOEXEC)};
  if (!kvm) return call_failed("open");
  if (::ioctl(kvm.get(), KVM_GET_API_VERSION, 0) != KVM_API_VERSION) return unusable("its API version is unknown");
  auto machine = create_vm(kvm.get());
  if (!machine) return call_failed("KVM_CREATE_VM");
  ::ioctl(machine.get(), KVM_SET_TSS_ADDR, 0xfffbd000UL); // some processors want it
  mapping memory{-1, memory_size, MAP_SHARED | MAP_ANONYMOUS};
  if (memory.at == MAP_FAILED) return fail_errno(errno, "Cannot allocate memory for the KVM probe");
  fill_memory(static_cast<uint8_t*>(memory.at));
  kvm_userspace_memory_region region{};
  region.memory_size = memory_size;
  region.userspace_addr = reinterpret_cast<uint64_t>(memory.at);
  if (::ioctl(machine.get(), KVM_SET_USER_MEMORY_REGION, &region) < 0) return call_failed("KVM_SET_USER_MEMORY_REGION");
  unique_fd cpu{::ioctl(machine.get(), KVM_CREATE_VCPU, 0)};
  if (!cpu) return call_failed("KVM_CREATE_VCPU");
  int state_size = ::ioctl(kvm.get(), KVM_GET_VCPU_MMAP_SIZE, 0);
  if (state_size < static_cast<int>(sizeof(kvm_run))) return call_failed("KVM_GET_VCPU_MMAP_SIZE");
  mapping state{cpu.get(), static_cast<size_t>(state_size), MAP_SHARED};
  if (state.at == MAP_FAILED) return call_failed("mmap");
  if (auto offered = offer_features(kvm.get(), cpu.get()); !offered) return offered;
  if (!enter_long_mode(cpu.get())) return call_failed("entering long mode");
  return run(cpu.get(), *static_cast<kvm_run*>(state.at));
}

} // namespace troupe::qemu

#else

#include <fcntl.h>
#include <unistd.h>

namespace troupe::qemu {

outcome<void> probe_kvm() {
  if (::access("/dev/kvm", R_OK | W_OK) == 0) return {};
  return fail(fault::unsupported, "/dev/kvm does not exist");
}

} // namespace troupe::qemu

#endif
