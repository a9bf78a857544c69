// fuzz_replay DIRECTORY: runs each target on the files in DIRECTORY/TARGET. Needs no libFuzzer.
#include "tests/fuzz/target.hpp"

#include <filesystem>
#include <fstream>
#include <iostream>
#include <pthread.h>
#include <sstream>

namespace {

// A file whose name starts with "valid" must be accepted. Each target needs one, or its seeds would reach nothing.
void* replay(void* directory) {
  for (auto [name, run] : troupe::fuzz::targets()) {
    int valid = 0;
    for (auto& file :
         std::filesystem::directory_iterator{std::filesystem::path{static_cast<char*>(directory)} / name}) {
      std::cout << name << '/' << file.path().filename().string() << std::endl;
      std::ostringstream input;
      input << std::ifstream{file.path(), std::ios::binary}.rdbuf();
      bool accepted = run(input.str());
      if (!file.path().filename().string().starts_with("valid")) continue;
      troupe::fuzz::require(accepted, "a valid seed is accepted");
      ++valid;
    }
    troupe::fuzz::require(valid > 0, "the target has a valid seed");
  }
  return nullptr;
}

} // namespace

int main(int count, char** words) {
  if (count != 2) return 2;
  pthread_attr_t attributes;
  pthread_attr_init(&attributes);
  pthread_attr_setstacksize(&attributes, TROUPE_REPLAY_STACK);
  pthread_t thread;
  if (pthread_create(&thread, &attributes, replay, words[1]) != 0) return 1;
  return pthread_join(thread, nullptr);
}
