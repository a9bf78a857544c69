#include "net/firewall/nft.hpp"

#include "messages/try.hpp"
#include "net/netlink.hpp"
#include "runtime/base/uuid.hpp"

#include <algorithm>
#include <atomic>
#include <dlfcn.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>
#include <memory>
#include <mutex>
#include <nftables/libnftables.h>
#include <span>
#include <sys/prctl.h>

// A function of the loaded library.
#define TROUPE_NFT(name) reinterpret_cast<decltype(&(name))>(dlsym(library_.get(), #name))

namespace troupe {
namespace {

using library_handle = std::unique_ptr<void, int (*)(void*)>;

library_handle open_nft(int flags) { return {dlopen("libnftables.so.1", RTLD_NOW | flags), dlclose}; }

/// The first line of what nft complains about, "Error: Could not process rule: ...", without its place in the text.
std::string first_line(const char* text) {
  std::string line{text == nullptr ? "" : text};
  line.resize(std::min(line.find('\n'), line.size()));
  auto error = line.find("Error: ");
  return error == line.npos ? line : line.substr(error + 7);
}

// A set's user data is a list of (type, length, value), in which nft notes the `typeof` expressions of keys and values.
// The kernel's own types describe the set without them.
void hide_typeof(nlmsghdr* set) {
  constexpr uint8_t key_typeof = 3, data_typeof = 4, unknown = 0xff;
  auto* attribute = nlmsg_find_attr(set, sizeof(nfgenmsg), NFTA_SET_USERDATA);
  if (attribute == nullptr) return;
  std::span bytes{static_cast<uint8_t*>(nla_data(attribute)), static_cast<size_t>(nla_len(attribute))};
  for (size_t at = 0; at + 1 < bytes.size(); at += 2 + size_t{bytes[at + 1]})
    if (bytes[at] == key_typeof || bytes[at] == data_typeof) bytes[at] = unknown;
}

class nft_context {
public:
  static outcome<std::unique_ptr<nft_context>> open() {
    auto out = std::make_unique<nft_context>();
    TRY(out->load());
    return out;
  }

  outcome<std::string> run(const std::string& text, bool dry) {
    TROUPE_NFT(nft_ctx_set_dry_run)(context_.get(), dry);
    int failed = TROUPE_NFT(nft_run_cmd_from_buffer)(context_.get(), text.c_str());
    if (failed == 0) return TROUPE_NFT(nft_ctx_get_output_buffer)(context_.get());
    return fail(fault::backend_failed,
                "Cannot apply the firewall: " + first_line(TROUPE_NFT(nft_ctx_get_error_buffer)(context_.get())));
  }

private:
  outcome<void> load() {
    if (!library_) return fail(fault::unsupported, "Cannot load libnftables");
    context_ = {TROUPE_NFT(nft_ctx_new)(NFT_CTX_DEFAULT), TROUPE_NFT(nft_ctx_free)};
    if (!context_ || TROUPE_NFT(nft_ctx_buffer_error)(context_.get()) != 0 ||
        TROUPE_NFT(nft_ctx_buffer_output)(context_.get()) != 0)
      return fail(fault::backend_failed, "Cannot start libnftables");
    return {};
  }

  library_handle library_ = open_nft(RTLD_LOCAL);
  std::unique_ptr<nft_ctx, void (*)(nft_ctx*)> context_{nullptr, nullptr};
};

std::mutex nft_lock; // the library has global state
std::unique_ptr<nft_context> kept_context;
std::atomic<uint32_t> transactions_committed, transactions_begun;

outcome<std::string> run_once(const std::string& text, bool dry) {
  std::lock_guard lock{nft_lock};
  return TRY(nft_context::open())->run(text, dry);
}

} // namespace

outcome<void> run_nft(const std::string& text) {
  std::lock_guard lock{nft_lock};
  if (!kept_context) kept_context = TRY(nft_context::open());
  char thread_name[16] = {};
  prctl(PR_GET_NAME, thread_name);
  prctl(PR_SET_NAME, own_nft_name().c_str());
  ++transactions_begun;
  auto done = kept_context->run(text, false);
  done ? ++transactions_committed : --transactions_begun;
  prctl(PR_SET_NAME, thread_name);
  if (!done) kept_context.reset(); // its cache holds what was not committed
  return done.map([](auto&&) {});
}

bool nft_accepts(const std::string& text) { return run_once(text, true).has_value(); }

outcome<std::string> list_nft(const std::string& command) { return run_once(command, false); }

void release_nft() {
  if (std::unique_lock lock{nft_lock, std::try_to_lock}) kept_context.reset();
}

const std::string& own_nft_name() {
  static const std::string name = "troupe-" + random_hex(4);
  return name;
}

std::pair<uint32_t, uint32_t> own_nft_transactions() { return {transactions_committed, transactions_begun}; }

} // namespace troupe

// libnftables reads the sets of all tables before a transaction. Before version 1.1.4 it crashes at a `typeof` that
// only a newer nft knows, such as that of a container in the host's network. The program exports this function, which
// the library then calls in place of libnftnl's.
extern "C" int nftnl_set_nlmsg_parse(nlmsghdr* message, void* set) {
  troupe::hide_typeof(message);
  auto caller = troupe::open_nft(RTLD_NOLOAD);
  return reinterpret_cast<decltype(&nftnl_set_nlmsg_parse)>(dlsym(caller.get(), __func__))(message, set);
}
