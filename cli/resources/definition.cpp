#include "cli/resources/definition.hpp"

#include "cli/base/interrupt.hpp"
#include "cli/resources/resource_yaml.hpp"
#include "cli/yaml/syntax.hpp"
#include "messages/suggestion.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/text.hpp"

#include <algorithm>
#include <array>
#include <cerrno>
#include <fcntl.h>
#include <iostream>
#include <nlohmann/json.hpp>
#include <optional>
#include <poll.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

namespace troupe {

using nlohmann::json;

namespace {

constexpr int first_input_ms = 500, waiting_notice_ms = 1000, unfinished_input_ms = 5000;
constexpr size_t input_head_bytes = 64 << 10;

constexpr yaml_field new_instance_fields[] = {
    {"architecture", yaml_shape::text},  {"config", yaml_shape::map},
    {"description", yaml_shape::text},   {"devices", yaml_shape::map_of_maps},
    {"disk_only", yaml_shape::flag},     {"ephemeral", yaml_shape::flag},
    {"instance_type", yaml_shape::text}, {"profiles", yaml_shape::list},
    {"restore", yaml_shape::text},       {"restore_disk_volumes_mode", yaml_shape::text},
    {"start", yaml_shape::flag},         {"stateful", yaml_shape::flag},
    {"type", yaml_shape::text}};

/// The beginning of the standard input, which is still unread.
struct input_head {
  std::string text;
  bool is_all = false; // nothing follows
};

/// The lines that have more than blanks, a comment or a marker of a YAML document.
std::vector<std::string_view> content_lines(std::string_view text) {
  if (constexpr std::string_view mark = "\xEF\xBB\xBF"; text.starts_with(mark)) text.remove_prefix(mark.size());
  std::vector<std::string_view> out;
  for (auto line : split(text, text.find('\n') == text.npos ? '\r' : '\n')) {
    line = trimmed(line.starts_with("---") ? line.substr(3) : line);
    if (!line.empty() && !line.starts_with('#') && !line.starts_with('%')) out.push_back(line);
  }
  return out;
}

/// The key of a line like "KEY: VALUE" or "KEY:". A space outside ASCII counts, so that the parser can name it.
std::optional<std::string> key_of_line(std::string_view line) {
  auto colon = line.find(':');
  if (colon == line.npos) return std::nullopt;
  auto next = colon + 1 < line.size() ? static_cast<unsigned char>(line[colon + 1]) : 0;
  if (next > ' ' && next < 0x80) return std::nullopt;
  return std::string{trimmed(line.substr(0, colon), " \"'")};
}

bool is_utf16_text(std::string_view text) { return text.starts_with("\xFF\xFE") || text.starts_with("\xFE\xFF"); }

bool starts_like_map(std::string_view text) {
  if (is_utf16_text(text)) return true;
  auto lines = content_lines(text);
  return !lines.empty() && (lines[0].find_first_of("{&!") == 0 || key_of_line(lines[0]));
}

/// Whether a key is one of `fields`, or a misspelling of one. A loop may read lines like "alice: admin", or of JSON.
bool names_a_field(std::string_view text, std::span<const yaml_field> fields) {
  std::vector<std::string> names;
  for (auto& field : fields) names.emplace_back(field.name);
  return std::ranges::any_of(content_lines(text), [&](std::string_view line) {
    auto key = key_of_line(line);
    return key && key->size() > 3 && !suggestion(*key, names).empty();
  });
}

class definition_input {
public:
  explicit definition_input(const interrupt* stop) : stop_{stop} {
    if (::fstat(STDIN_FILENO, &status_) != 0) status_.st_mode = 0;
  }

  bool is_file() const { return S_ISREG(status_.st_mode); }
  bool is_pipe() const { return S_ISFIFO(status_.st_mode); }
  bool is_socket() const { return S_ISSOCK(status_.st_mode); }
  bool exists() const { return is_file() || is_pipe() || is_socket(); }

  /// Whether the input was set up for this command. A loop has read from its file already, and holds its pipe itself.
  /// So does a wrapper such as sudo, whose input may still be meant for this command.
  bool is_dedicated() const {
    if (is_file()) return ::lseek(STDIN_FILENO, 0, SEEK_CUR) == 0;
    struct stat of_parent {};
    auto path = "/proc/" + std::to_string(::getppid()) + "/fd/0";
    return ::stat(path.c_str(), &of_parent) == 0 &&
           (of_parent.st_dev != status_.st_dev || of_parent.st_ino != status_.st_ino);
  }

  /// Waits briefly for the writer, and consumes nothing.
  outcome<input_head> head() const {
    if (!TRY(wait_for(STDIN_FILENO, POLLIN, first_input_ms, stop_))) return input_head{};
    auto text = TRY(peek());
    if (is_file()) return input_head{text, text.size() < input_head_bytes};
    if (text.ends_with('\n') && !content_lines(text).empty() && !starts_like_map(text)) return input_head{text};
    bool has_ended = TRY(wait_for(STDIN_FILENO, POLLRDHUP, text.size() < input_head_bytes ? first_input_ms : 0, stop_));
    text = TRY(peek());
    int unread = 0;
    return input_head{text, has_ended && ::ioctl(STDIN_FILENO, FIONREAD, &unread) == 0 && unread == std::ssize(text)};
  }

  /// Waits without a limit. CI jobs and ssh leave a pipe open that nobody writes to, so the wait is reported.
  outcome<void> wait_for_writer() {
    if (TRY(wait_for(STDIN_FILENO, POLLIN, has_reported_wait_ ? -1 : waiting_notice_ms, stop_))) return {};
    std::cerr << "Waiting for the instance's YAML on the standard input. If there is none, add </dev/null\n";
    has_reported_wait_ = true;
    return wait_for_writer();
  }

  /// Reads to the end. Unless it `is_patient`, a long pause of the writer is an error.
  outcome<std::string> read(bool is_patient) {
    std::string out;
    std::array<char, 16384> buffer{};
    for (;;) {
      if (is_patient) TRY(wait_for_writer());
      if (!TRY(wait_for(STDIN_FILENO, POLLIN, unfinished_input_ms, stop_)))
        return fail(fault::invalid, "The YAML on the standard input has not ended, so nothing was created");
      auto got = ::read(STDIN_FILENO, buffer.data(), buffer.size());
      if (got == 0) return out;
      if (got < 0 && errno != EINTR && errno != EAGAIN) return fail_errno(errno, "Cannot read the standard input");
      if (got > 0) out.append(buffer.data(), static_cast<size_t>(got));
    }
  }

private:
  outcome<std::string> peek() const {
    std::string out(input_head_bytes, '\0');
    ssize_t got = 0;
    if (is_file()) {
      got = ::pread(STDIN_FILENO, out.data(), out.size(), ::lseek(STDIN_FILENO, 0, SEEK_CUR));
    } else if (is_socket()) {
      got = ::recv(STDIN_FILENO, out.data(), out.size(), MSG_PEEK | MSG_DONTWAIT);
    } else {
      auto copy = TRY(make_pipe());
      got = ::tee(STDIN_FILENO, copy.write.get(), out.size(), SPLICE_F_NONBLOCK);
      if (got > 0) got = ::read(copy.read.get(), out.data(), out.size());
    }
    if (got < 0 && errno != EAGAIN) return fail_errno(errno, "Cannot read the standard input");
    out.resize(static_cast<size_t>(std::max<ssize_t>(got, 0)));
    return out;
  }

  const interrupt* stop_;
  struct stat status_ {};
  bool has_reported_wait_ = false;
};

/// A loop's list of names is plainly no definition, and a warning in each round would be noise.
void report_unread_input(const definition_input& input, const input_head& head, const std::string& noun) {
  auto lines = content_lines(head.text);
  bool has_keys = starts_like_map(head.text) ||
                  std::ranges::any_of(lines, [](std::string_view line) { return key_of_line(line).has_value(); });
  if (lines.empty() ? head.is_all : !has_keys && !input.is_dedicated()) return;
  std::cerr << "Warning: The standard input was not read, because "
            << (lines.empty() ? "no YAML has arrived there" : "it does not look like the YAML of the " + noun)
            << ". Pass a definition as <FILE, or add </dev/null if there is none\n";
}

outcome<json> read_definition(const std::string& noun, std::span<const yaml_field> fields, const interrupt* stop) {
  definition_input input{stop};
  if (!input.exists()) return json::object();
  auto head = TRY(input.head());
  bool is_map = starts_like_map(head.text), has_field = names_a_field(head.text, fields);
  bool is_definition = input.is_dedicated() ? is_map || has_field : is_map && has_field && !input.is_file();
  if (!is_definition) {
    report_unread_input(input, head, noun);
    return json::object();
  }
  // It stays unread if possible, because a script may pass the same input on to `edit`.
  if (!head.is_all) head.text = TRY(input.read(false));
  return read_defining_yaml(noun, fields, head.text);
}

bool reads_value_from_input(const invocation& call) {
  return std::ranges::any_of(call.words, [](auto& word) { return word.substr(word.find('=') + 1) == "-"; });
}

} // namespace

outcome<json> with_definition(const std::string& noun, std::span<const yaml_field> fields, const invocation& call,
                              json typed) {
  if (reads_value_from_input(call)) return typed;
  auto out = TRY(read_definition(noun, fields, nullptr));
  for (const auto& [name, value] : typed.items()) {
    if (value.is_object() && out.contains(name))
      out[name].update(value);
    else if (value != json("") || !out.contains(name))
      out[name] = value;
  }
  return out;
}

outcome<json> read_instance_definition(const interrupt* stop) {
  definition_input input{stop};
  if (!input.is_file() && !input.is_pipe()) return read_definition("instance", new_instance_fields, stop);
  TRY(input.wait_for_writer());
  auto head = TRY(input.head());
  if (content_lines(head.text).empty() || starts_like_map(head.text))
    return read_defining_yaml("instance", new_instance_fields, TRY(input.read(true)));
  if (input.is_dedicated())
    return fail(
        fault::invalid,
        "The standard input is not an instance configuration (if it is not meant for this command, add </dev/null)" +
            whitespace_hint(head.text));
  report_unread_input(input, head, "instance");
  return json::object();
}

} // namespace troupe
