#include "backends/image/bounded_yaml.hpp"

#include "messages/json_text.hpp"

#include <algorithm>
#include <map>
#include <nlohmann/json.hpp>
#include <optional>
#include <utility>
#include <vector>
#include <yaml.h>

namespace troupe {
namespace {

using json = nlohmann::json;

std::string_view text_of(const yaml_char_t* text, size_t size) { return {reinterpret_cast<const char*>(text), size}; }

bool is_null(const yaml_event_t& scalar) {
  constexpr std::string_view words[] = {"", "~", "null", "Null", "NULL"};
  auto text = text_of(scalar.data.scalar.value, scalar.data.scalar.length);
  return scalar.data.scalar.plain_implicit && scalar.data.scalar.style == YAML_PLAIN_SCALAR_STYLE &&
         std::find(std::begin(words), std::end(words), text) != std::end(words);
}

bool is_merge_key(const yaml_event_t& scalar) {
  auto& it = scalar.data.scalar;
  if (text_of(it.value, it.length) != "<<") return false;
  return it.tag ? std::string_view{reinterpret_cast<const char*>(it.tag)} == "tag:yaml.org,2002:merge"
                : it.style == YAML_PLAIN_SCALAR_STYLE;
}

std::string name_of_anchor(const yaml_char_t* anchor) { return anchor ? reinterpret_cast<const char*>(anchor) : ""; }

/// What a value counts for in the limits.
struct yaml_weight {
  size_t nodes = 1, bytes = 0, depth = 0;
};

// The depth of the recursion is bounded by yaml_limits::nesting.
yaml_weight weight_of(const json& value) {
  if (!value.is_structured()) return {1, value.is_string() ? value.get_ref<const std::string&>().size() : 0, 0};
  yaml_weight out{1, 0, 1};
  for (auto at = value.begin(); at != value.end(); ++at) {
    auto inner = weight_of(*at);
    out.nodes += inner.nodes;
    out.bytes += inner.bytes + (value.is_object() ? at.key().size() : 0);
    out.depth = std::max(out.depth, inner.depth + 1);
  }
  return out;
}

struct event {
  yaml_event_t at{};
  ~event() { yaml_event_delete(&at); }
};

class reader {
public:
  reader(std::string_view yaml, const std::string& what, yaml_limits limits) : what_{what}, limits_{limits} {
    yaml_parser_initialize(&parser_);
    yaml_parser_set_input_string(&parser_, reinterpret_cast<const unsigned char*>(yaml.data()), yaml.size());
  }
  ~reader() { yaml_parser_delete(&parser_); }
  reader(const reader&) = delete;
  reader& operator=(const reader&) = delete;

  /// The first document; a stream without one says nothing, which is null.
  outcome<json> read() {
    for (;;) {
      event next;
      if (yaml_parser_parse(&parser_, &next.at) == 0) return broken();
      if (next.at.type == YAML_DOCUMENT_END_EVENT || next.at.type == YAML_STREAM_END_EVENT) return std::move(whole_);
      if (auto good = take(next.at); !good) return tl::unexpected{good.error()};
    }
  }

private:
  /// A map or a list that is being read. It joins its parent when it is complete.
  struct level {
    json value;
    std::string anchor;
    std::optional<std::string> key = {}; // whose value comes next
    bool merges = false;                 // that key is "<<"
    json merged = json::object();        // members that count where the map has none of its own
  };

  tl::unexpected<error> refuse(const std::string& why) const { return fail(fault::invalid, what_ + " " + why); }

  tl::unexpected<error> broken() const {
    auto why = std::string{parser_.problem ? parser_.problem : "not enough memory"};
    if (parser_.error == YAML_READER_ERROR)
      return refuse("is not UTF-8 or UTF-16 text: " + why + " at byte " + std::to_string(parser_.problem_offset));
    return refuse("is not valid YAML: line " + std::to_string(parser_.problem_mark.line + 1) + ": " + why);
  }

  outcome<void> take(const yaml_event_t& next) {
    switch (next.type) {
      case YAML_ALIAS_EVENT:
        return take_alias(name_of_anchor(next.data.alias.anchor));
      case YAML_SCALAR_EVENT:
        return take_scalar(next);
      case YAML_SEQUENCE_START_EVENT:
        return enter(json::array(), name_of_anchor(next.data.sequence_start.anchor));
      case YAML_MAPPING_START_EVENT:
        return enter(json::object(), name_of_anchor(next.data.mapping_start.anchor));
      case YAML_SEQUENCE_END_EVENT:
      case YAML_MAPPING_END_EVENT:
        return leave();
      default:
        return {};
    }
  }

  bool expects_key() const { return !open_.empty() && open_.back().value.is_object() && !open_.back().key; }

  outcome<void> count(size_t nodes) {
    nodes_ += nodes;
    return nodes_ > limits_.nodes ? refuse("has too many values") : outcome<void>{};
  }

  outcome<void> take_scalar(const yaml_event_t& next) {
    auto text = text_of(next.data.scalar.value, next.data.scalar.length);
    json value = is_null(next) ? json{} : json(text);
    if (auto good = remember(name_of_anchor(next.data.scalar.anchor), value); !good) return good;
    if (expects_key()) return begin_member(text, is_merge_key(next));
    if (auto good = count(1); !good) return good;
    return add(std::move(value));
  }

  // An anchor is known only when its value is complete, so a value cannot contain itself.
  outcome<void> take_alias(const std::string& name) {
    auto at = anchors_.find(name);
    if (at == anchors_.end()) return refuse("has an alias without an anchor before it: *" + name.substr(0, 100));
    auto weight = weight_of(at->second);
    aliased_bytes_ += weight.bytes;
    if (aliased_bytes_ > limits_.bytes) return refuse("is too large when its aliases are expanded");
    if (open_.size() + weight.depth > limits_.nesting) return refuse("is nested too deep");
    if (auto good = count(weight.nodes); !good) return good;
    if (!expects_key()) return add(at->second);
    if (!at->second.is_string()) return refuse("has a key that is not a plain value");
    return begin_member(at->second.get_ref<const std::string&>(), false);
  }

  outcome<void> remember(const std::string& anchor, const json& value) {
    if (anchor.empty()) return {};
    auto weight = weight_of(value);
    anchored_.nodes += weight.nodes;
    anchored_.bytes += weight.bytes;
    if (anchored_.nodes > limits_.nodes || anchored_.bytes > limits_.bytes)
      return refuse("has too many anchored values");
    anchors_.insert_or_assign(anchor, value);
    return {};
  }

  outcome<void> begin_member(std::string_view key, bool merges) {
    auto& here = open_.back();
    if (here.value.contains(key)) return refuse("has the key \"" + std::string{key.substr(0, 100)} + "\" twice");
    here.key = key;
    here.merges = merges;
    return {};
  }

  outcome<void> enter(json empty, std::string anchor) {
    if (open_.size() >= limits_.nesting) return refuse("is nested too deep");
    if (expects_key()) return refuse("has a key that is not a plain value");
    open_.push_back({std::move(empty), std::move(anchor)});
    return count(1);
  }

  outcome<void> leave() {
    auto done = std::move(open_.back());
    open_.pop_back();
    if (done.value.is_object()) add_missing(done.value, done.merged);
    if (auto good = remember(done.anchor, done.value); !good) return good;
    return add(std::move(done.value));
  }

  static void add_missing(json& to, json& from) {
    to.get_ref<json::object_t&>().merge(from.get_ref<json::object_t&>());
  }

  // Of several maps the first one wins.
  outcome<void> merge(json& into, json maps) {
    if (maps.is_object()) return add_missing(into, maps), outcome<void>{};
    for (auto& one : maps) {
      if (!one.is_object()) return refuse("merges (<<) something that is not a map");
      add_missing(into, one);
    }
    return {};
  }

  // Before a scalar "<<" is an ordinary key: earlier releases wrote such a key without quotes.
  outcome<void> add(json value) {
    if (open_.empty()) {
      whole_ = std::move(value);
      return {};
    }
    auto& here = open_.back();
    auto key = std::exchange(here.key, std::nullopt);
    if (key && here.merges && value.is_structured()) return merge(here.merged, std::move(value));
    if (key)
      here.value[*key] = std::move(value);
    else
      here.value.push_back(std::move(value));
    return {};
  }

  yaml_parser_t parser_{};
  const std::string& what_;
  yaml_limits limits_;
  json whole_;
  std::vector<level> open_;
  std::map<std::string, json> anchors_;
  yaml_weight anchored_{0}; // the copies in `anchors_`
  size_t nodes_ = 0, aliased_bytes_ = 0;
};

class writer {
public:
  writer() {
    yaml_emitter_initialize(&emitter_);
    yaml_emitter_set_unicode(&emitter_, 1);
    yaml_emitter_set_width(&emitter_, -1);
    yaml_emitter_set_output(
        &emitter_,
        [](void* to, unsigned char* bytes, size_t size) {
          static_cast<std::string*>(to)->append(reinterpret_cast<char*>(bytes), size);
          return 1;
        },
        &out_);
  }
  ~writer() { yaml_emitter_delete(&emitter_); }
  writer(const writer&) = delete;
  writer& operator=(const writer&) = delete;

  std::string write(const json& from) && {
    send([](auto* e) { return yaml_stream_start_event_initialize(e, YAML_UTF8_ENCODING); });
    send([](auto* e) { return yaml_document_start_event_initialize(e, nullptr, nullptr, nullptr, 1); });
    add(from);
    send([](auto* e) { return yaml_document_end_event_initialize(e, 1); });
    send([](auto* e) { return yaml_stream_end_event_initialize(e); });
    return std::move(out_);
  }

private:
  template <class Fill>
  void send(Fill&& fill) {
    yaml_event_t next;
    if (fill(&next) != 0) yaml_emitter_emit(&emitter_, &next);
  }

  void add_scalar(std::string_view text, yaml_scalar_style_t style) {
    send([&](auto* e) {
      return yaml_scalar_event_initialize(e, nullptr, nullptr, reinterpret_cast<const yaml_char_t*>(text.data()),
                                          static_cast<int>(text.size()), 1, 1, style);
    });
  }

  void add(const json& from) {
    if (from.is_object()) {
      send([](auto* e) {
        return yaml_mapping_start_event_initialize(e, nullptr, nullptr, 1, YAML_BLOCK_MAPPING_STYLE);
      });
      for (auto& [key, value] : from.items()) {
        add_scalar(key, key == "<<" ? YAML_DOUBLE_QUOTED_SCALAR_STYLE : YAML_ANY_SCALAR_STYLE);
        add(value);
      }
      send([](auto* e) { return yaml_mapping_end_event_initialize(e); });
    } else if (from.is_array()) {
      send([](auto* e) {
        return yaml_sequence_start_event_initialize(e, nullptr, nullptr, 1, YAML_BLOCK_SEQUENCE_STYLE);
      });
      for (auto& item : from) add(item);
      send([](auto* e) { return yaml_sequence_end_event_initialize(e); });
    } else if (from.is_string()) {
      add_scalar(from.get_ref<const std::string&>(), YAML_DOUBLE_QUOTED_SCALAR_STYLE);
    } else {
      add_scalar(dump_json(from), YAML_PLAIN_SCALAR_STYLE);
    }
  }

  yaml_emitter_t emitter_{};
  std::string out_;
};

} // namespace

outcome<json> json_of_yaml(std::string_view yaml, const std::string& what, yaml_limits limits) {
  if (yaml.size() > limits.bytes) return fail(fault::invalid, what + " is too large");
  return reader{yaml, what, limits}.read();
}

std::string yaml_of_json(const json& from) { return writer{}.write(from); }

} // namespace troupe
