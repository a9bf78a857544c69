#pragma once

#include "messages/bus.capnp.h"

#include <functional>

namespace troupe::on_bus {

/// The first capability of a TLS client that has shown no certificate. It takes one call, Bus.login. `login` returns
/// the real handle for a token, or throws. Any other call runs `refuse`, which has to close the connection.
capnp::Capability::Client login_root(std::function<kj::Promise<bus::Bus::Client>(const std::string& token)> login,
                                     std::function<void()> refuse);

} // namespace troupe::on_bus
