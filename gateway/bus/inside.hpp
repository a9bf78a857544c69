#pragma once

#include "actors/instances/host/volume_files.hpp"
#include "actors/instances/instance.hpp"
#include "actors/records/records.hpp"
#include "gateway/bus/ask.hpp"
#include "runtime/keyed_work.hpp"

namespace troupe::on_bus {

/// As on_blocking_thread, for what may hang in the files of the instance or volume at `at`.
template <class Work>
auto inside_instance(const place& at, Work work) {
  using value = typename std::invoke_result_t<Work>::value_type;
  auto [ticket, answer] = make_ticket<value>();
  keyed_work job{file_work_key(*at.head, at.names),
                 [back = ticket, work = std::move(work)]() mutable { back->fill(work()); }};
  if (!at.with().blocking.submit(std::move(job)))
    refuse(fault::busy, names_a_volume(at.names) ? "The storage volume has too many requests; try again"
                                                 : "The instance is handling too many requests; try again");
  return kj::mv(answer);
}

/// Locates the files of the instance or volume at `at`, then runs `work(root)` on a thread that may hang in them.
template <class Work, class Result = std::invoke_result_t<Work, const located_root&>>
kj::Promise<typename Result::value_type> with_root(const place& at, file_access access, Work work) {
  if (names_a_volume(at.names))
    return inside_instance(at, [&with = at.with(), head = at.head, names = at.names, access, work]() -> Result {
      auto root = locate_volume_files(with, *head, names, access);
      if (!root) return tl::unexpected{root.error()};
      return work(*root);
    });
  return ask<root_reply>(at, role::instances,
                         letter_to_instance{{at.head->project, at.name()}, locate_root{at.head, access}})
      .then([at, work](file_root_ptr&& root) { return inside_instance(at, [root, work] { return work(*root); }); });
}

// Instances and volumes have methods with the same fields, which their common handlers access by name.

template <class Type>
auto parameter_of(const call_ptr& c, kj::StringPtr name) {
  return c->context.getParams().get(name).template as<Type>();
}

inline void set_result(const call_ptr& c, kj::StringPtr name, capnp::DynamicCapability::Client stream) {
  c->context.getResults().set(name, kj::mv(stream));
}

} // namespace troupe::on_bus
