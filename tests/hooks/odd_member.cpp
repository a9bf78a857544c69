#include "gateway/bus/member_handlers.hpp"
#include "runtime/test_points.hpp"

#include <kj/debug.h>

// A cluster member with a wrong clock, or of an older release. The linker sends the calls of three functions here; see
// tests/CMakeLists.txt.

namespace troupe {

int64_t true_time() asm("__real__ZN6troupe6now_nsEv");
int64_t skewed_time() asm("__wrap__ZN6troupe6now_nsEv");

int64_t skewed_time() {
  static const std::chrono::nanoseconds skew = std::chrono::minutes{fails_at_point("member/clock")       ? 1
                                                                    : fails_at_point("member/next-hour") ? 60
                                                                                                         : 0};
  return true_time() + skew.count();
}

uint32_t true_format() asm("__real__ZN6troupe10own_formatEv");
uint32_t older_format() asm("__wrap__ZN6troupe10own_formatEv");

uint32_t older_format() { return fails_at_point("member/format") ? 8 : true_format(); }

using call_result = kj::Promise<message<schema::MemberResult>>;
call_result serve_call(const on_bus::session_ptr& of, schema::MemberCall::Reader call) asm(
    "__real__ZN6troupe6on_bus17serve_member_callERKSt10shared_ptrINS0_7sessionEENS_6schema10MemberCall6ReaderE");
call_result refuse_call(const on_bus::session_ptr& of, schema::MemberCall::Reader call) asm(
    "__wrap__ZN6troupe6on_bus17serve_member_callERKSt10shared_ptrINS0_7sessionEENS_6schema10MemberCall6ReaderE");

call_result refuse_call(const on_bus::session_ptr& of, schema::MemberCall::Reader call) {
  if (fails_at_point("member/calls")) return KJ_EXCEPTION(UNIMPLEMENTED, "Method not implemented");
  return serve_call(of, call);
}

} // namespace troupe
