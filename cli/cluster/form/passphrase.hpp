#pragma once

#include "messages/error.hpp"

namespace troupe {

/// Random letters and digits, of five bits each.
outcome<std::string> random_letters(size_t count);

/// "7kq2-m9xd-04hv-tw3e-b8zn". It has 100 bits, because anybody who sees a handshake can test guesses offline.
outcome<std::string> make_passphrase();

/// A typed passphrase as make_passphrase writes it, whatever its case and its dashes; empty if it cannot be one.
std::string read_passphrase(std::string_view typed);

/// The pre-shared key for a passphrase that a user has chosen. It is stretched, which slows guesses down.
outcome<std::string> key_of_passphrase(const std::string& chosen);

} // namespace troupe
