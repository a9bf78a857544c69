#include "cli/base/arriving_file.hpp"
#include "cli/usage/help_text.hpp"
#include "cli/usage/parser.hpp"
#include "cli/usage/runs.hpp"
#include "messages/release.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

#include <algorithm>
#include <filesystem>
#include <sstream>

namespace troupe {
namespace {

/// Text for troff: no line may look like a request, and a hyphen of an option must stay one.
std::string roff_escaped(std::string_view text) {
  std::string out;
  for (char c : text) {
    if ((out.empty() || out.back() == '\n') && (c == '.' || c == '\'')) out += "\\&";
    if (c == '\\')
      out += "\\e";
    else if (c == '-')
      out += "\\-";
    else
      out += c;
  }
  return out;
}

std::string paragraph(std::string_view term, std::string_view text) {
  return ".TP\n.B " + roff_escaped(term) + "\n" + roff_escaped(text) + "\n";
}

/// Indented lines stay as they are, as in the help.
std::string body(const char* text) {
  std::istringstream lines{text};
  std::string out;
  bool fixed = false;
  for (std::string line; std::getline(lines, line);) {
    bool indented = line.starts_with("    ");
    if (indented != fixed && !line.empty()) {
      out += indented ? ".PP\n.nf\n.RS\n" : ".RE\n.fi\n.PP\n";
      fixed = indented;
    }
    out += line.empty() ? (fixed ? "\n" : ".PP\n") : roff_escaped(indented ? line.substr(4) : line) + "\n";
  }
  return fixed ? out + ".RE\n.fi\n" : out;
}

std::string option_term(const argument& option) {
  auto brief = short_name(option);
  auto out = (brief.empty() ? "" : brief + ", ") + long_name(option);
  return takes_value(option) ? out + "=VALUE" : out;
}

std::string help_of(const argument& each) {
  std::string out = each.help;
  return *each.fallback ? out + " (default: " + each.fallback + ")" : out;
}

std::string about_argument(const argument& each) {
  return paragraph(is_option(each) ? option_term(each) : each.name, help_of(each));
}

std::string about_command(const command& row) {
  auto out = ".SS " + roff_escaped(row.name) + "\n" + roff_escaped(row.summary) + ".\n.PP\n.B " +
             roff_escaped(usage_line(row)) + "\n";
  for (auto& each : row.arguments) out += about_argument(each);
  return *row.more ? out + ".PP\n" + body(row.more) : out;
}

/// "troupe-image-list" for the command "image list", and "troupe" for the empty path.
std::string page_name(std::string path) {
  std::replace(path.begin(), path.end(), ' ', '-');
  return path.empty() ? "troupe" : "troupe-" + path;
}

/// References to the pages of the groups that contain `path`, the nearest first.
std::string see_also(std::string path) {
  std::string out = ".SH SEE ALSO\n";
  while (!path.empty()) {
    auto space = path.rfind(' ');
    path.resize(space == std::string::npos ? 0 : space);
    out += ".BR " + roff_escaped(page_name(path)) + (path.empty() ? " (1)\n" : " (1),\n");
  }
  return out;
}

std::string head_of(const std::string& name, const std::string& summary) {
  std::string title = name;
  title = upper(title);
  return ".TH " + roff_escaped(title) + " 1 \"\" \"troupe " + release_version() + "\" \"User Commands\"\n.SH NAME\n" +
         roff_escaped(name) + " \\- " + roff_escaped(summary) + "\n";
}

std::string command_page(const command& row) {
  auto out = head_of(page_name(row.name), row.summary) + ".SH SYNOPSIS\n.B " + roff_escaped(usage_line(row)) +
             "\n.SH DESCRIPTION\n" + roff_escaped(row.summary) + ".\n";
  if (*row.more) out += ".PP\n" + body(row.more);
  out += ".SH OPTIONS\n";
  for (auto& each : row.arguments) out += about_argument(each);
  for (auto& each : common_options_of(row)) out += about_argument(each);
  return out + see_also(row.name);
}

std::string group_page(const std::string& group) {
  auto out = head_of(page_name(group), group_summary(group)) + ".SH SYNOPSIS\n.B troupe " + roff_escaped(group) +
             "\n.I COMMAND\n.SH COMMANDS\n";
  for (auto& row : commands())
    if (std::string_view name = row.name; name == group || name.starts_with(group + " ")) out += about_command(row);
  return out + see_also(group);
}

/// Writes a page for each command and group below `path`. A command that is also a group gets the group's page.
outcome<void> write_pages_below(const std::string& directory, const std::string& path) {
  for (auto& each : words_below(path)) {
    auto name = path.empty() ? each.word : path + " " + each.word;
    auto page = each.row && words_below(name).empty() ? command_page(*each.row) : group_page(name);
    TRY(replace_file(directory, page_name(name) + ".1", page));
    TRY(write_pages_below(directory, name));
  }
  return {};
}

constexpr const char* tail = R"(.SH ENVIRONMENT
.TP
.B TROUPE_DIR, LXD_DIR
The state directory of the local daemon, usually /var/lib/troupe. It overrides the default remote.
.TP
.B LXD_CONF
The configuration directory.
.TP
.B VISUAL, EDITOR
The editor that the edit commands start.
.SH FILES
.TP
.B ~/.config/lxc/config.yml
Remotes, shared with lxc. Its directory also holds the client certificate (client.crt, client.key) and the accepted
server certificates (servercerts/REMOTE.crt).
.TP
.B /usr/share/doc/troupe/README.md
The first page of the manual, in the package troupe.
.SH EXIT STATUS
.TP
.B 0
Done.
.TP
.B 1
Failed; the reason is on the standard error.
.TP
.B 2
The command line is invalid.
.PP
.B troupe exec
and
.B troupe shell
end as the command inside did.
)";

std::string main_page() {
  auto out = head_of("troupe", "system containers and virtual machines") +
             ".SH SYNOPSIS\n"
             ".B troupe\n"
             ".I COMMAND\n"
             "[\\fIOPTIONS\\fR] [\\fIARGUMENTS\\fR]\n"
             ".SH DESCRIPTION\n"
             "The client of the Troupe daemon. It also works with LXD.\n"
             ".SH COMMANDS\n";
  std::string see;
  for (auto& each : words_below("")) {
    if (each.row && words_below(each.word).empty()) {
      out += about_command(*each.row);
      continue;
    }
    out += ".SS " + roff_escaped(each.word) + "\n" + roff_escaped(each.summary) + ": see\n.BR troupe\\-" +
           roff_escaped(each.word) + " (1).\n";
    see += (see.empty() ? "" : " ,\n") + (".BR troupe\\-" + roff_escaped(each.word)) + " (1)";
  }
  out += ".SH OPTIONS\n";
  for (auto& each : common_options()) out += paragraph(option_term(each), help_of(each));
  return out + tail + ".SH SEE ALSO\n" + see + "\n";
}

} // namespace

outcome<void> run_manual(const invocation& call) {
  auto& folder = call.text("DIR");
  std::error_code problem;
  std::filesystem::create_directories(folder, problem);
  if (problem) return fail(fault::invalid, "Cannot create the directory " + folder + ": " + problem.message());
  TRY(replace_file(folder, "troupe.1", main_page()));
  return write_pages_below(folder, "");
}

} // namespace troupe
