#pragma once

#include "actors/instances/instance_files.hpp"
#include "actors/records/records.hpp"
#include "gateway/bus/ask.hpp"
#include "runtime/keyed_work.hpp"

namespace troupe::on_bus {

/// As on_blocking_thread, for what may hang in the files of the instance at `at`.
template <class Work>
auto inside_instance(const place& at, Work work) {
  using value = typename std::invoke_result_t<Work>::value_type;
  auto [ticket, answer] = make_ticket<value>();
  keyed_work job{instance_key(at.head->project, at.name()),
                 [back = ticket, work = std::move(work)]() mutable { back->fill(work()); }};
  if (!at.with().blocking.submit(std::move(job)))
    refuse(fault::busy, "The instance is handling too many requests; try again");
  return kj::mv(answer);
}

/// Where the files of the instance at `at` are right now, then `work(root)` on a thread for what may hang in it.
template <class Work>
auto with_root(const place& at, file_access access, Work work) {
  return ask<root_reply>(at, role::instances,
                         letter_to_instance{{at.head->project, at.name()}, locate_root{at.head, access}})
      .then([at, work](file_root_ptr&& root) { return inside_instance(at, [root, work] { return work(*root); }); });
}

} // namespace troupe::on_bus
