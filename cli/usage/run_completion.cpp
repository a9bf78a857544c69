#include "cli/usage/runs.hpp"

#include <iostream>
#include <string_view>

namespace troupe {
namespace {

// What may follow is asked of `troupe _complete`, so that the scripts know nothing of the commands. A line is a word
// and, after a tab, what it is; ":files" means files of this host.

// Bash takes a colon for the end of a word, so what stands before the last one must not come again. It inserts
// words as they are, so they are quoted: a guest chooses the names of its files.
constexpr std::string_view bash = R"(# bash completion for troupe
_troupe() {
  local line=${COMP_LINE:0:COMP_POINT} words word kept=''
  IFS=$' \t' read -a words <<<"$line"
  [[ $line == *[!\\][[:blank:]] ]] && words+=('')
  [[ $COMP_WORDBREAKS == *:* ]] && kept=${words[-1]%"${words[-1]##*[:=]}"}
  COMPREPLY=()
  while IFS=$'\t' read -r word _; do
    if [[ $word == :files ]]; then
      compopt -o default
      return
    fi
    [[ $word == *[:/=.] ]] && compopt -o nospace
    word=${word#"$kept"}
    [[ $word ]] && printf -v word %q "$word"
    COMPREPLY+=("$word")
  done < <("${words[0]}" _complete -- "${words[@]:1}" 2>/dev/null)
}
complete -F _troupe troupe
)";

constexpr std::string_view zsh = R"(#compdef troupe
_troupe() {
  local -a found unfinished
  local word text
  while IFS=$'\t' read -r word text; do
    if [[ $word == :files ]]; then
      _files
      return
    fi
    if [[ $word == *[:/=.] ]]; then
      unfinished+=("${word//:/\\:}${text:+:$text}")
    else
      found+=("${word//:/\\:}${text:+:$text}")
    fi
  done < <("${words[1]}" _complete -- "${(@)words[2,CURRENT]}" 2>/dev/null)
  _describe troupe found -- unfinished -S ''
}
if [[ $funcstack[1] == _troupe ]]; then
  _troupe
else
  compdef _troupe troupe
fi
)";

constexpr std::string_view fish = R"(# fish completion for troupe
function __troupe_complete
  set -l words (commandline -opc)
  set -l current (commandline -ct)
  set -l found ($words[1] _complete -- $words[2..-1] $current 2>/dev/null)
  if test "$found" = :files
    __fish_complete_path $current
  else
    printf '%s\n' $found
  end
end
complete -c troupe -f -a '(__troupe_complete)'
)";

} // namespace

outcome<void> run_completion(const invocation& call) {
  auto& shell = call.text("SHELL");
  std::cout << (shell == "bash" ? bash : shell == "zsh" ? zsh : fish);
  return {};
}

} // namespace troupe
