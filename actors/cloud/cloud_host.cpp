#include "actors/cloud/cloud_host.hpp"

namespace troupe::cloud {

cloud_host::cloud_host(services& shared, founder found)
    : with{shared}, found_cluster{std::move(found)}, processes{shared.io, shared.dir, [&shared] {
                                                                 post(shared.find(role::cloud), service_changed{});
                                                               }} {}

} // namespace troupe::cloud
