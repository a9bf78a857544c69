// troupe-fuzz --target=NAME [libFuzzer options]. libFuzzer ignores options that start with two dashes.
#include "tests/fuzz/target.hpp"

#include <cstdint>

namespace {
troupe::fuzz::target chosen = nullptr;
}

extern "C" int LLVMFuzzerInitialize(int* count, char*** words) {
  constexpr std::string_view option = "--target=";
  auto& all = troupe::fuzz::targets();
  for (int i = 1; i < *count; ++i)
    if (std::string_view word = (*words)[i]; word.starts_with(option) && all.contains(word.substr(option.size())))
      chosen = all.at(word.substr(option.size()));
  if (chosen) return 0;
  std::fputs("Usage: troupe-fuzz --target=NAME [libFuzzer options]\n", stderr);
  std::exit(2);
}

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  chosen({reinterpret_cast<const char*>(data), size});
  return 0;
}
