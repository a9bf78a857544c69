#include "net/firewall/nft_text.hpp"

#include "runtime/base/text.hpp"

#include <map>

namespace troupe {
namespace {

// By "chain NAME" or "set NAME".
std::map<std::string_view, std::string_view> blocks_of(std::string_view body) {
  constexpr std::string_view end = "\n  }\n";
  std::map<std::string_view, std::string_view> out;
  while (!body.empty()) {
    auto block = body.substr(0, std::min(body.find(end), body.size()) + end.size());
    out[trimmed(block.substr(0, block.find(" {\n")))] = block;
    body.remove_prefix(block.size());
  }
  return out;
}

std::vector<std::string_view> sorted_elements(std::string_view set) {
  set.remove_prefix(set.rfind('{') + 1);
  auto out = split(set.substr(0, set.find(" }")), ',');
  std::ranges::sort(out);
  return out;
}

// `set`: "inet TABLE NAME"
std::string changed_elements(const std::string& set, std::string_view before, std::string_view after) {
  auto command = [&](const char* verb, const auto& of, const auto& without) {
    std::vector<std::string_view> elements;
    std::ranges::set_difference(of, without, std::back_inserter(elements));
    return elements.empty() ? "" : verb + (" element " + set) + " {" + joined(elements, ",") + " }\n";
  };
  auto had = sorted_elements(before), has = sorted_elements(after);
  return command("delete", had, has) + command("add", has, had);
}

std::string_view hook_of(std::string_view chain) {
  auto line = chain.substr(chain.find('\n') + 1);
  return line.starts_with("    type ") ? line.substr(0, line.find('\n')) : "";
}

} // namespace

std::optional<std::string> changed_chains(const std::string& table, std::string_view before, std::string_view after) {
  auto left = blocks_of(before);
  std::string flushes, sets, bodies, deletions;
  auto command = [&](const char* verb, std::string_view object) {
    return verb + (' ' + std::string{object}.insert(object.find(' '), ' ' + table)) + '\n';
  };
  for (auto [name, block] : blocks_of(after)) {
    auto old = left.extract(name);
    if (old && old.mapped() == block) continue;
    if (old && name.starts_with("set ")) {
      flushes += changed_elements(table + std::string{name.substr(name.find(' '))}, old.mapped(), block);
      continue;
    }
    if (old && hook_of(old.mapped()) != hook_of(block)) return std::nullopt;
    if (old) flushes += command("flush", name);
    (name.starts_with("set ") ? sets : bodies) += block;
  }
  for (auto [name, block] : left) {
    if (name.starts_with("chain ")) flushes += command("flush", name);
    deletions += command("delete", name);
  }
  bodies.insert(0, sets);
  return flushes + (bodies.empty() ? "" : "table " + table + " {\n" + bodies + "}\n") + deletions;
}

std::string base_chain(std::string_view name, std::string_view hook, const nft_rules& rules) {
  if (rules.text.empty()) return {};
  return plain_chain(name, {"    type " + std::string{hook} + "; policy accept;\n" + rules.text});
}

std::string plain_chain(std::string_view name, const nft_rules& rules) {
  return "  chain " + std::string{name} + " {\n" + rules.text + "  }\n";
}

std::string named_set(const std::string& name, int family, bool has_ranges, const std::vector<std::string>& elements) {
  return "  set " + name + " {\n    type " + (family == AF_INET ? "ipv4_addr" : "ipv6_addr") +
         (has_ranges ? "\n    flags interval" : "") + "\n    elements = { " + joined(elements, ", ") + " }\n  }\n";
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
