#include "backends/host/compiled_profiles.hpp"

#include "backends/storage/run_program.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"

#include <sys/mman.h>

namespace troupe {

outcome<std::string> compiled_profiles::compile(const std::string& text) const {
  unique_fd input{memfd_create("profile", MFD_CLOEXEC)};
  if (!input) return fail_errno(errno, "Cannot compile an AppArmor profile");
  TRY(write_all(input.get(), text, "an AppArmor profile", 0));
  std::vector<std::string> words{"apparmor_parser", "--quiet", "--skip-kernel-load", "--skip-cache", "--stdout"};
  words.insert(words.end(), options_.begin(), options_.end());
  return run_program(std::move(words), {.kept_open = input.get()});
}

outcome<std::string> compiled_profiles::get(const std::string& name,
                                            const std::function<std::string(const std::string&)>& text_for) {
  const std::string placeholder(name.size(), 'Q');
  const auto text = text_for(placeholder);
  std::lock_guard guard{lock_}; // starts at the same time wait for one compilation
  auto known = by_text_.find(text);
  if (known == by_text_.end()) known = by_text_.emplace(text, TRY(compile(text))).first;
  auto compiled = known->second;
  auto at = compiled.find(placeholder + '\0');
  if (at == compiled.npos || compiled.find(placeholder, at + 1) != compiled.npos)
    return fail(fault::backend_failed, "The output of apparmor_parser does not name its profile exactly once");
  return compiled.replace(at, name.size(), name);
}

} // namespace troupe
