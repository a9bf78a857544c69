#include "cli/base/certificate_file.hpp"

#include "runtime/base/certificate.hpp"
#include "runtime/base/encoding.hpp"
#include "runtime/base/io.hpp"

#include <array>
#include <ctime>

namespace troupe {
namespace {

std::string date_of(std::time_t moment) {
  std::tm parts{};
  std::array<char, 16> text{};
  ::gmtime_r(&moment, &parts);
  return {text.data(), std::strftime(text.data(), text.size(), "%Y-%m-%d", &parts)};
}

} // namespace

outcome<certificate_facts> read_certificate(std::string_view pem) {
  auto parsed = parse_certificate(pem);
  if (!parsed) return fail(fault::invalid, "This is not a PEM certificate");
  return certificate_facts{parsed->common_name, date_of(parsed->valid_from), date_of(parsed->valid_until),
                           to_base64(parsed->der)};
}

outcome<certificate_facts> load_certificate(const std::string& path) {
  return read_whole_file(path).and_then(read_certificate);
}

} // namespace troupe
