#include "backends/image/cloud_config.hpp"

#include "messages/json_text.hpp"

#include <algorithm>
#include <map>
#include <nlohmann/json.hpp>
#include <yaml.h>

namespace troupe {
namespace {

using json = nlohmann::json;

constexpr size_t config_max = 64 << 10; // read at each question of a guest

/// The first document of a text, which tells where its parts stand. Aliases are followed, never unfolded.
class yaml_outline {
public:
  explicit yaml_outline(std::string_view text) : text_{text.empty() ? "" : text} { // the parser wants an address
    if (text.size() > config_max) return;
    yaml_parser_t parser;
    yaml_parser_initialize(&parser);
    yaml_parser_set_input_string(&parser, reinterpret_cast<const unsigned char*>(text_.data()), text_.size());
    loaded_ = yaml_parser_load(&parser, &document_) != 0;
    yaml_parser_delete(&parser);
  }
  ~yaml_outline() {
    if (loaded_) yaml_document_delete(&document_);
  }
  yaml_outline(const yaml_outline&) = delete;
  yaml_outline& operator=(const yaml_outline&) = delete;

  bool good() const { return loaded_; }
  const yaml_node_t* root() { return loaded_ ? yaml_document_get_root_node(&document_) : nullptr; }
  const yaml_node_t* at(int number) { return yaml_document_get_node(&document_, number); }

  /// Of a scalar; else nothing.
  static std::string_view word(const yaml_node_t* node) {
    if (!node || node->type != YAML_SCALAR_NODE) return {};
    return {reinterpret_cast<const char*>(node->data.scalar.value), node->data.scalar.length};
  }
  /// The value of a key, if `map` is a mapping that has it.
  const yaml_node_t* member(const yaml_node_t* map, std::string_view key) {
    if (!map || map->type != YAML_MAPPING_NODE) return nullptr;
    auto& pairs = map->data.mapping.pairs;
    auto* found = std::find_if(pairs.start, pairs.top, [&](auto& pair) { return word(at(pair.key)) == key; });
    return found == pairs.top ? nullptr : at(found->value);
  }
  /// Marks count letters.
  size_t byte_of(const yaml_mark_t& mark) const {
    size_t byte = 0;
    for (size_t letters = 0; byte < text_.size(); ++byte)
      if ((static_cast<unsigned char>(text_[byte]) & 0xc0) != 0x80 && letters++ == mark.index) break;
    return byte;
  }

private:
  std::string_view text_;
  yaml_document_t document_{};
  bool loaded_ = false;
};

tl::unexpected<error> not_added(const std::string& why) { return fail(fault::unsupported, why); }

std::string as_flow(const json& value) { return dump_json(value, {.on_bad_utf8 = bad_utf8::replace}); }

/// Of each user an entry of the list "users", as JSON.
using user_entries = std::map<std::string, json, std::less<>>;

user_entries entries_of(std::span<const login_key> logins) {
  user_entries out;
  for (auto& [user, key] : logins) {
    auto& entry = out[user];
    entry["name"] = user;
    // What OpenSSH writes has a space after the algorithm.
    entry[key.find(' ') == key.npos ? "ssh_import_id" : "ssh_authorized_keys"].push_back(key);
  }
  return out;
}

/// Puts parts into a text, whose own letters all stay.
class text_additions {
public:
  text_additions(yaml_outline& in, std::string_view text) : in_{in}, text_{text} {}

  outcome<void> add(const user_entries& wanted) {
    auto* root = in_.root();
    auto* users = in_.member(root, "users");
    if (users)
      return users->type == YAML_SEQUENCE_NODE ? add_to(*users, wanted) : not_added("its \"users\" is not a list");
    std::string list = "\"users\": [default"; // the image's own, as without any list
    for (auto& [user, entry] : wanted) list += ", " + as_flow(entry);
    list += ']';
    if (root) return root->type == YAML_MAPPING_NODE ? put_first(*root, list) : not_added("it is not a mapping");
    parts_.emplace(text_.size(), (text_.ends_with('\n') ? "" : "\n") + list + '\n');
    return {};
  }

  std::string result() const {
    std::string out;
    size_t done = 0;
    for (auto& [at, part] : parts_) {
      out += text_.substr(done, at - done);
      out += part;
      done = at;
    }
    return out += text_.substr(done);
  }

private:
  /// Before the others of a list or mapping. `part` is in one line, as JSON is.
  outcome<void> put_first(const yaml_node_t& into, const std::string& part) {
    auto at = in_.byte_of(into.start_mark);
    bool list = into.type == YAML_SEQUENCE_NODE;
    bool flow = list ? into.data.sequence.style == YAML_FLOW_SEQUENCE_STYLE
                     : into.data.mapping.style == YAML_FLOW_MAPPING_STYLE;
    // Something with a name (&x) or a tag (!x) begins with that.
    if (at >= text_.size() || text_[at] == '&' || text_[at] == '!')
      return not_added("it uses YAML anchors or tags in the affected part");
    if (flow)
      parts_.emplace(at + 1, part + ", ");
    else
      parts_.emplace(at, (list ? "- " : "") + part + '\n' + std::string(into.start_mark.column, ' '));
    return {};
  }

  outcome<void> add_to(const yaml_node_t& users, user_entries wanted) {
    auto& items = users.data.sequence.items;
    for (auto* item = items.start; item != items.top; ++item) {
      auto* own = in_.at(*item);
      auto entry = wanted.find(in_.word(in_.member(own, "name")));
      if (entry == wanted.end()) continue;
      if (auto done = add_to_lists(own, entry->second); !done) return done;
    }
    for (auto& [user, entry] : wanted) // cloud-init joins entries of one name
      if (entry.size() > 1)
        if (auto done = put_first(users, as_flow(entry)); !done) return done;
    return {};
  }

  /// Of two lists of keys cloud-init takes one, so that ours come into the user's. They are taken out of `entry`.
  outcome<void> add_to_lists(const yaml_node_t* own, json& entry) {
    constexpr std::pair<const char*, const char*> lists[] = {{"ssh_authorized_keys", "ssh-authorized-keys"},
                                                             {"ssh_import_id", "ssh-import-id"}};
    for (auto [name, older] : lists) {
      auto* keys = in_.member(own, name);
      if (!keys) keys = in_.member(own, older);
      if (!keys || !entry.contains(name)) continue;
      if (keys->type != YAML_SEQUENCE_NODE) return not_added("a user's \"" + std::string{name} + "\" is not a list");
      for (auto& key : entry[name])
        if (auto done = put_first(*keys, as_flow(key)); !done) return done;
      entry.erase(name);
    }
    return {};
  }

  yaml_outline& in_;
  std::string_view text_;
  std::multimap<size_t, std::string> parts_; // by where they come
};

bool is_blank(std::string_view data) { return data.find_first_not_of(" \t\r\n") == data.npos; }

} // namespace

bool is_cloud_config(std::string_view data) {
  constexpr std::string_view head = "#cloud-config";
  if (is_blank(data)) return true;
  data.remove_prefix(data.find_first_not_of(" \t\r\n"));
  return data.starts_with(head) && !data.substr(head.size()).starts_with('-'); // -archive, -jsonp
}

bool lists_users(std::string_view cloud_config) {
  yaml_outline in{cloud_config};
  return in.member(in.root(), "users") != nullptr;
}

outcome<std::string> with_login_keys(std::string_view cloud_config, std::span<const login_key> logins) {
  if (is_blank(cloud_config)) cloud_config = "#cloud-config\n";
  yaml_outline in{cloud_config};
  if (!in.good()) return not_added("it is not valid YAML, or is larger than 64 KiB");
  text_additions more{in, cloud_config};
  if (auto done = more.add(entries_of(logins)); !done) return tl::unexpected{done.error()};
  auto out = more.result();
  if (!yaml_outline{out}.good()) return not_added("it uses unsupported YAML syntax");
  return out;
}

} // namespace troupe
