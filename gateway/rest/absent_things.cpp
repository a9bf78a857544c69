#include "gateway/rest/page_routes.hpp"

namespace troupe {

// lxd-ui asks for placement groups in its form of instances, whatever extensions a server has.

void get_absent_things(const rest_request& from) { reply_sync(from, "[]"); }

void refuse_placement_group(const rest_request& from) {
  reply_error(from, {fault::unsupported, "Placement groups are not supported"});
}

} // namespace troupe
