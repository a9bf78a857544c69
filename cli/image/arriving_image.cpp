#include "cli/image/arriving_image.hpp"

#include "cli/base/progress.hpp"
#include "cli/http/server.hpp"
#include "cli/image/form_reader.hpp"
#include "cli/image/oci_import.hpp"
#include "messages/try.hpp"

#include <algorithm>
#include <nlohmann/json.hpp>

namespace troupe {

outcome<void> arriving_part::write(std::string_view bytes) {
  constexpr size_t start_bytes = 4;
  if (start.size() < start_bytes) start += bytes.substr(0, start_bytes - start.size());
  sum.add(bytes);
  size += bytes.size();
  return file.write(bytes);
}

outcome<std::vector<arriving_part>> receive_image(const server& daemon, const std::string& url,
                                                  const nlohmann::json& image, const std::string& folder,
                                                  progress& shown) {
  auto fingerprint = image.value("fingerprint", "");
  std::vector<arriving_part> parts;
  sha256_sum whole;
  auto write = [&](size_t part, std::string_view bytes) -> outcome<void> {
    constexpr size_t parts_max = 2;
    if (part >= parts_max) return fail(fault::unsupported, "The image has more than two files");
    if (part == parts.size()) {
      auto file = TRY(arriving_file::create(folder, fingerprint + '.' + std::to_string(part)));
      parts.push_back({std::move(file)});
    }
    whole.add(bytes);
    return parts[part].write(bytes);
  };
  form_reader form{write};
  uint64_t got = 0, size = image.value("size", uint64_t{0});
  http_call call{.target = url};
  call.taker = [&](std::string_view type, std::string_view bytes) {
    got += bytes.size();
    shown.amount(std::min(got, size), size);
    return type.starts_with("multipart/") ? form.take(bytes) : write(0, bytes);
  };
  TRY(daemon.download(call));
  if (parts.empty() || (whole.hex() != fingerprint && TRY(oci_fingerprint(parts.front().file.fd())) != fingerprint))
    return fail(fault::corrupt, "The files that the server sent do not match the fingerprint of image " + fingerprint);
  return parts;
}

} // namespace troupe
