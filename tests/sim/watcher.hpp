#pragma once

namespace troupe::sim {

/// Keeps libtroupe's cache from a watch, at any member. It goes to another one after a crash, and now and then without.
void start_watcher();
/// Fails the run unless that cache comes to equal the REST lists of all kinds. Needs a fiber.
void check_watcher();

} // namespace troupe::sim
