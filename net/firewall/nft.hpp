#pragma once

#include "messages/error.hpp"

#include <cstdint>
#include <string>

namespace troupe {

// libnftables. It costs 2.5 MB of memory, so it is loaded on demand. All functions are thread-safe.

/// Runs one transaction in nft's language: all of it or nothing. The library stays loaded until `release_nft`, because
/// closing its socket waits until the kernel has freed the replaced rules.
outcome<void> run_nft(const std::string& text);
/// Whether the kernel would accept the transaction.
bool nft_accepts(const std::string& text);
/// The output of a list command.
outcome<std::string> list_nft(const std::string& command);
/// Unloads the library unless a transaction is running.
void release_nft();

/// The thread name under which the kernel reports the transactions of `run_nft`. No other process has it.
const std::string& own_nft_name();
/// The numbers of transactions that `run_nft` has committed, and that it has committed or is still running.
std::pair<uint32_t, uint32_t> own_nft_transactions();

} // namespace troupe
