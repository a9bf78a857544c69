#include "net/firewall/tables.hpp"

#include "net/firewall/nft.hpp"
#include "net/firewall/nft_text.hpp"

#include <algorithm>
#include <cctype>
#include <map>
#include <mutex>
#include <set>
#include <utility>

namespace troupe {
namespace {

struct wanted_table {
  firewall_table content;
  std::optional<firewall_table> written = {}; // what the kernel has, if that is known
  bool damaged = false;                       // until its owner has been told
};

struct table_registry {
  std::mutex writing; // held during a transaction, and taken before `lock`
  std::mutex lock;
  std::map<std::string, wanted_table> wanted;
  std::set<std::string> unwritten;
};

table_registry& registry() {
  static table_registry all;
  return all;
}

bool is_table_name(const std::string& name) {
  auto is_plain = [](unsigned char c) { return std::isalnum(c) != 0 || c == '-' || c == '_' || c == '.'; };
  return !name.empty() && name.size() <= 200 && std::isalpha(static_cast<unsigned char>(name[0])) != 0 &&
         std::ranges::all_of(name, is_plain);
}

// Adding first makes the deletion succeed whether or not the table exists.
std::string replacement(const std::string& table, const std::string& body) {
  auto out = "add table " + table + "\ndelete table " + table + '\n';
  return body.empty() ? out : out + "table " + table + " {\n" + body + "}\n";
}

std::string update(const std::string& table, const std::string* before, const std::string& body) {
  if (before && *before == body) return {};
  auto changes = before && !before->empty() && !body.empty() ? changed_chains(table, *before, body) : std::nullopt;
  return changes ? *changes : replacement(table, body);
}

// The tables count as written from before the transaction, so that damage during it is not forgotten.
outcome<void> write_tables(table_registry& all, const std::string& only) {
  std::unique_lock lock{all.lock};
  auto names = only.empty() ? all.unwritten : std::set{only};
  if (names.empty()) return {};
  std::string text;
  for (auto& name : names) {
    auto& [content, written, damaged] = all.wanted[name];
    text += update("inet " + name, written ? &written->inet : nullptr, content.inet) +
            update("bridge " + name, written ? &written->bridge : nullptr, content.bridge);
    written = content;
    all.unwritten.erase(name);
  }
  lock.unlock();
  auto done = text.empty() ? outcome<void>{} : run_nft(text);
  if (done) return done;
  lock.lock();
  for (auto& name : names) all.wanted[name].written.reset();
  all.unwritten.merge(names);
  return done;
}

} // namespace

outcome<bool> apply_firewall(const std::string& name, const firewall_table& content) {
  if (!is_table_name(name)) return fail(fault::invalid, "The name of the firewall table is malformed");
  auto& all = registry();
  std::unique_lock lock{all.lock};
  auto [entry, is_new] = all.wanted.try_emplace(name);
  if (is_new || entry->second.content != content) all.unwritten.insert(name);
  entry->second.content = content;
  lock.unlock();

  std::lock_guard writing{all.writing};
  lock.lock();
  if (all.unwritten.contains(name)) {
    bool may_retry = all.unwritten.size() > 1 || all.wanted[name].written;
    lock.unlock();
    auto done = write_tables(all, {});
    // The cause may be another table, or damage that has not been reported yet.
    if (!done && may_retry) done = write_tables(all, name);
    if (!done) return tl::unexpected{done.error()};
    lock.lock();
  }
  bool damaged = std::exchange(all.wanted[name].damaged, false);
  if (all.wanted[name].content == firewall_table{} && !all.unwritten.contains(name)) all.wanted.erase(name);
  return damaged;
}

// An owner that claims the name meanwhile writes its tables after this transaction.
outcome<bool> delete_unclaimed_firewall(const std::string& name) {
  auto& all = registry();
  std::lock_guard writing{all.writing};
  if (std::lock_guard lock{all.lock}; all.wanted.contains(name) || !is_table_name(name)) return false;
  return run_nft(replacement("inet " + name, "") + replacement("bridge " + name, "")).map([] { return true; });
}

bool note_firewall_damage(const std::string& name) {
  auto& all = registry();
  std::lock_guard lock{all.lock};
  auto at = all.wanted.find(name);
  if (at == all.wanted.end() || at->second.content == firewall_table{}) return false;
  at->second.damaged = true;
  at->second.written.reset();
  all.unwritten.insert(name);
  return true;
}

void restore_firewall() {
  std::lock_guard writing{registry().writing};
  static_cast<void>(write_tables(registry(), {}));
}

std::vector<std::string> firewall_table_names() {
  auto& all = registry();
  std::lock_guard lock{all.lock};
  std::vector<std::string> out;
  for (auto& [name, table] : all.wanted) out.push_back(name);
  return out;
}

} // namespace troupe
