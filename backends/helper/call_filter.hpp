#pragma once

#include "messages/error.hpp"

#include <cerrno>
#include <cstddef>
#include <initializer_list>
#include <linux/audit.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <sys/prctl.h>
#include <vector>

namespace troupe::confinement {

#if defined(__x86_64__)
constexpr uint32_t this_machine = AUDIT_ARCH_X86_64;
#elif defined(__aarch64__)
constexpr uint32_t this_machine = AUDIT_ARCH_AARCH64;
#else
#error "Add the audit architecture of this CPU"
#endif

/// A seccomp filter. The calls that it does not allow fail with EPERM.
class call_filter {
public:
  call_filter()
      : program_{BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(seccomp_data, arch)),
                 BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, this_machine, 1, 0),
                 BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_KILL_PROCESS),
                 BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(seccomp_data, nr))} {}
  template <size_t Count>
  void allow(const int (&calls)[Count]) {
    for (int call : calls) answer(call, SECCOMP_RET_ALLOW);
  }
  /// If that argument, its lower half, has this value.
  void allow_with(int call, unsigned argument, std::initializer_list<unsigned long> values) {
    auto jump = static_cast<uint8_t>(2 * values.size() + 2);
    program_.push_back(BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, static_cast<uint32_t>(call), 0, jump));
    load(argument);
    for (auto value : values) {
      program_.push_back(BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, static_cast<uint32_t>(value), 0, 1));
      program_.push_back(BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW));
    }
    program_.push_back(BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | EPERM));
  }
  /// If one of these bits of that argument is set.
  void allow_with_bit(int call, unsigned argument, uint32_t bits) {
    program_.push_back(BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, static_cast<uint32_t>(call), 0, 4));
    load(argument);
    program_.push_back(BPF_JUMP(BPF_JMP | BPF_JSET | BPF_K, bits, 0, 1));
    program_.push_back(BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW));
    program_.push_back(BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | EPERM));
  }
  void answer(int call, uint32_t what) {
    program_.push_back(BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, static_cast<uint32_t>(call), 0, 1));
    program_.push_back(BPF_STMT(BPF_RET | BPF_K, what));
  }
  outcome<void> install() {
    program_.push_back(BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | EPERM));
    const sock_fprog whole{static_cast<unsigned short>(program_.size()), program_.data()};
    if (prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &whole) != 0)
      return fail_errno(errno, "Cannot confine the helper: seccomp");
    return {};
  }

private:
  void load(unsigned argument) {
    program_.push_back(BPF_STMT(BPF_LD | BPF_W | BPF_ABS,
                                static_cast<uint32_t>(offsetof(seccomp_data, args) + argument * sizeof(uint64_t))));
  }
  std::vector<sock_filter> program_;
};

} // namespace troupe::confinement
