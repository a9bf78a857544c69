#include "tests/explorer/guest/report.hpp"

#include <array>
#include <cstdlib>
#include <fcntl.h>
#include <unistd.h>

namespace guest {

void report(std::initializer_list<std::string_view> fields) {
  std::string message = std::to_string(fields.size()) + "\n";
  for (auto field : fields) {
    message += std::to_string(field.size()) + "\n";
    message += field;
  }
  for (std::string_view rest = message; !rest.empty();) {
    auto written = write(report_descriptor, rest.data(), rest.size());
    if (written <= 0) std::abort();
    rest.remove_prefix(static_cast<std::size_t>(written));
  }
}

std::string read_file(const std::string& path) {
  std::string content;
  int file = open(path.c_str(), O_RDONLY | O_CLOEXEC);
  if (file < 0) return content;
  std::array<char, 16384> block{};
  for (ssize_t count = 0; (count = read(file, block.data(), block.size())) > 0;)
    content.append(block.data(), static_cast<std::size_t>(count));
  close(file);
  return content;
}

} // namespace guest
