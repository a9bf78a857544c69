#include "backends/storage/ceph/removal_claim.hpp"

#include "messages/try.hpp"
#include "runtime/base/text.hpp"

#include <ctime>

namespace troupe {

outcome<void> with_removal_claim(ceph_calls& calls, const std::string& image, std::chrono::seconds lifetime,
                                 const std::function<outcome<void>()>& remove) {
  auto key = "removal/" + image;
  auto former = TRY(calls.value_of(key));
  error taken{fault::busy, "Another cluster member is removing the RBD image " + image};
  auto expiry = parse_number<int64_t>(former.substr(former.rfind(' ') + 1)).value_or(0);
  if (!former.starts_with(calls.holder() + ' ') && expiry > std::time(nullptr)) return tl::unexpected{taken};
  auto claim = calls.holder() + ' ' + std::to_string(std::time(nullptr) + lifetime.count());
  if (auto stored = calls.set({{key, claim}}, {{key, former}}); !stored)
    return tl::unexpected{stored.error().code == fault::precondition ? taken : stored.error()};
  auto removed = remove();
  auto released = calls.set({{key, ""}});
  return removed ? released : removed;
}

} // namespace troupe
