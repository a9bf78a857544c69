#include "backends/image/oci/image_config.hpp"
#include "backends/instance/application/dhcp_message.hpp"
#include "runtime/base/oci_archive.hpp"
#include "runtime/base/shell_words.hpp"
#include "tests/fuzz/target.hpp"

namespace troupe::fuzz {
namespace {

bool shell_words(std::string_view input) {
  const auto words = shell_split(input);
  const auto list = words.value_or(std::vector{std::string{input}});
  require(shell_split(shell_joined(list)) == list, "quoted words are read back as they were");
  return words.has_value();
}

bool oci_documents(std::string_view input) {
  const auto archive = oci::image_archive::of_manifest(std::string{input});
  for (const auto& layer : archive ? archive->layers : std::vector<oci::blob>{})
    require(layer.offset % 512 == 0 && layer.offset + layer.size < archive->size, "a layer lies within its archive");
  return archive || oci::metadata_of(input, "") || oci::properties_of_bundle(input);
}

bool dhcp_reply(std::string_view input) {
  const auto reply = launch::parse_dhcp_reply(input, {});
  for (const auto& name : reply ? reply->search : std::vector<std::string>{})
    require(name.find_first_of(" \n") == name.npos, "a domain is one word of resolv.conf");
  return reply.has_value();
}

const registration application_targets[] = {
    {"shell_words", shell_words}, {"oci_documents", oci_documents}, {"dhcp_reply", dhcp_reply}};

} // namespace
} // namespace troupe::fuzz
