// bus_follower TARGET: prints the cursor of this moment.
// bus_follower TARGET SUBJECT CURSOR: prints the source of each event from there on, until it is killed.
#include "bus_target.hpp"

#include <iostream>

int main(int argc, char** argv) {
  if (argc != 2 && argc != 4) return std::cerr << "usage: bus_follower TARGET [SUBJECT CURSOR]\n", 2;
  try {
    auto client = troupe::connect_to(argv[1]);
    if (argc == 2) return std::cout << client->now() << '\n', 0;
    std::string cursor = argv[3];
    client->subscribe({.subjects = {argv[2]}}, cursor, [](troupe::schema::Event::Reader event) {
      std::cout << event.getSource().cStr() << std::endl;
      return true;
    });
  } catch (const kj::Exception& why) {
    std::cerr << troupe::error_of(why).message << '\n';
    return 1;
  }
}
