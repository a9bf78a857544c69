#include "net/zones/helper/served_zones.hpp"

#include "runtime/base/text.hpp"

#include <iostream>
#include <utility>

namespace troupe::dns {

record_ptr parse_record(const std::string& line, std::string& why) {
  ldns_rr* parsed = nullptr;
  auto status = ldns_rr_new_frm_str(&parsed, line.c_str(), 0, nullptr, nullptr);
  if (status != LDNS_STATUS_OK) {
    why = ldns_get_errorstr_by_id(status);
    return nullptr;
  }
  record_ptr out{parsed};
  auto type = ldns_rr_get_type(parsed);
  bool is_meta = type == 0 || type == LDNS_RR_TYPE_OPT || (type >= 128 && type <= 255);
  if (!is_meta) return out;
  why = "Unknown record type";
  return nullptr;
}

zone_map read_zones(std::istream& in) {
  zone_map out;
  auto current = out.end();
  std::string why;
  for (std::string line; std::getline(in, line);) {
    auto words = split(line, ' ');
    if (words.size() == 2 && words[0] == "zone") {
      current = out.try_emplace(std::string{words[1]} + '.').first;
    } else if (current == out.end()) {
      continue;
    } else if (words.size() == 5 && words[0] == "peer") {
      current->second.peers.push_back({std::string{words[1]}, parse_ip(words[2]),
                                       parse_number<uint16_t>(words[3]).value_or(53),
                                       std::string{words[4] == "-" ? "" : words[4]}});
    } else if (auto record = parse_record(line, why)) {
      current->second.records.push_back(std::move(record));
    } else {
      std::cerr << "Zone " << current->first << " is not served: " << why << '\n';
      out.erase(std::exchange(current, out.end()));
    }
  }
  std::erase_if(out, [](auto& entry) {
    return entry.second.records.empty() || ldns_rr_get_type(entry.second.records.front().get()) != LDNS_RR_TYPE_SOA;
  });
  return out;
}

} // namespace troupe::dns
