#pragma once

#include "cli/base/command.hpp"

/// Arguments that the standard commands share with the hand-written ones.
namespace troupe::arg {

inline constexpr argument remote{"REMOTE", argument::kind::positional, "remote server, with a colon: office:"};
inline constexpr argument new_name{"NEW-NAME", argument::kind::required_positional, "new name"};
inline constexpr argument key{"KEY", argument::kind::required_positional, "name of the key"};
inline constexpr argument settings{"SETTINGS", argument::kind::words,
                                   "KEY=VALUE; KEY=- reads the value from stdin, KEY= removes the key"};
inline constexpr argument property{"-p,--property", argument::kind::flag,
                                   "use a property such as description instead of a configuration key"};
inline constexpr argument description{"-d,--description", argument::kind::text, "description"};
inline constexpr argument member{"--target", argument::kind::text, "in a cluster: member to use"};

/// The same for several resources.
constexpr argument several(argument one) {
  one.what = argument::kind::required_words;
  return one;
}

} // namespace troupe::arg
