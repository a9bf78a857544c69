# Built with the tree, and by themselves against an installed libtroupe: cmake -S examples -B build -DCMAKE_PREFIX_PATH=...
cmake_minimum_required(VERSION 4.4)
if(NOT TARGET troupe::client)
  project(troupe_examples CXX)
  find_package(troupe REQUIRED)
endif()

foreach(name follow_operation launch_fleet guard subscribe autoscaler)
  add_executable(example_${name} ${name}.cpp)
  target_link_libraries(example_${name} PRIVATE troupe::client)
endforeach()
