#include "net/firewall/nft_text.hpp"

#include "runtime/base/text.hpp"

namespace troupe {

std::string base_chain(std::string_view name, std::string_view hook, const nft_rules& rules) {
  if (rules.text.empty()) return {};
  return plain_chain(name, {"    type " + std::string{hook} + "; policy accept;\n" + rules.text});
}

std::string plain_chain(std::string_view name, const nft_rules& rules) {
  return "  chain " + std::string{name} + " {\n" + rules.text + "  }\n";
}

std::string nft_set(const std::vector<std::string>& elements) {
  return elements.size() <= 1 ? joined(elements, "") : "{ " + joined(elements, ", ") + " }";
}

std::vector<std::string> nft_elements(const address_list& list, int family) {
  std::vector<std::string> out;
  for (auto& [first, last] : list)
    if (first.family == family) out.push_back(ip_text(first) + (first.bytes == last.bytes ? "" : '-' + ip_text(last)));
  return out;
}

// The ranges of a set must not overlap.
std::string nft_ports(port_list ports) {
  std::ranges::sort(ports, {}, &port_range::first);
  std::vector<std::string> out;
  for (size_t i = 0; i < ports.size();) {
    auto [first, last] = ports[i];
    for (++i; i < ports.size() && ports[i].first <= last + 1; ++i) last = std::max(last, ports[i].last);
    out.push_back(std::to_string(first) + (first == last ? "" : '-' + std::to_string(last)));
  }
  return nft_set(out);
}

} // namespace troupe
