#include "gateway/views/bond_view.hpp"

#include "gateway/views/sys_files.hpp"
#include "messages/json_text.hpp"

#include <nlohmann/json.hpp>
#include <sstream>

namespace troupe {
namespace {

// "802.3ad 4": the word, then its number.
std::string first_word(const std::string& line) { return line.substr(0, line.find(' ')); }

std::vector<std::string> all_words(const std::string& line) {
  std::istringstream in{line};
  std::vector<std::string> out;
  for (std::string word; in >> word;) out.push_back(word);
  return out;
}

nlohmann::json bond_at(const std::filesystem::path& at) {
  std::error_code none;
  if (!std::filesystem::exists(at, none)) return nullptr;
  return {{"mode", first_word(line_of(at / "mode"))},
          {"transmit_policy", first_word(line_of(at / "xmit_hash_policy"))},
          {"up_delay", number_of(at / "updelay")},
          {"down_delay", number_of(at / "downdelay")},
          {"mii_frequency", number_of(at / "miimon")},
          {"mii_state", line_of(at / "mii_status")},
          {"lower_devices", all_words(line_of(at / "slaves"))}};
}

} // namespace

std::string with_bond(std::string state, const std::string& link) {
  state.pop_back(); // the brace
  return state + ",\"bond\":" + dump_json(bond_at(std::filesystem::path{"/sys/class/net"} / link / "bonding")) + '}';
}

} // namespace troupe
