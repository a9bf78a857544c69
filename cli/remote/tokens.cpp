#include "cli/remote/tokens.hpp"

#include "cli/base/arriving_file.hpp"
#include "cli/base/fields.hpp"
#include "cli/remote/oidc_provider.hpp"
#include "messages/json_read.hpp"
#include "messages/json_text.hpp"
#include "messages/time.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"

#include <chrono>
#include <filesystem>
#include <mutex>

namespace troupe {

using nlohmann::json;

namespace {

int64_t ns_from_now(std::chrono::seconds later) {
  return std::chrono::nanoseconds{(std::chrono::system_clock::now() + later).time_since_epoch()}.count();
}

class fixed_token final : public token_source {
public:
  explicit fixed_token(std::string_view token) : token_{token} {}
  outcome<std::string> token(const interrupt*) override { return token_; }
  outcome<bool> renew(const http_reply&, const interrupt*) override { return false; }

private:
  std::string token_;
};

class oidc_tokens final : public token_source {
public:
  oidc_tokens(std::filesystem::path file, std::string remote, bool may_ask)
      : file_{std::move(file)}, remote_{std::move(remote)}, may_ask_{may_ask}, stored_(load()) {}

  // A refresh ahead of time serves the relay of `troupe ui`, which cannot repeat a request.
  outcome<std::string> token(const interrupt* stop) override {
    std::lock_guard guard{lock_};
    auto expiry = from_rfc3339(text_of(stored_, "expiry"));
    login_hints known{text_of(stored_, "issuer"), text_of(stored_, "client_id")};
    if (!known.issuer.empty() && expiry && *expiry < ns_from_now({})) TRY(refresh(known, stop));
    return text_of(stored_, "access_token");
  }

  outcome<bool> renew(const http_reply& refusal, const interrupt* stop) override {
    std::lock_guard guard{lock_};
    auto hints = login_hints_of(refusal);
    if (hints.issuer.empty()) return false;
    if (TRY(refresh(hints, stop))) return true;
    if (!may_ask_)
      return fail(fault::forbidden,
                  "The login to the remote \"" + remote_ + "\" has ended. To log in: troupe remote login " + remote_);
    TRY(store(hints, TRY(log_in_by_device_flow(hints, stop))));
    return true;
  }

private:
  json load() const {
    auto found = parse_json_text(read_whole_file(file_).value_or("")).value_or(json{});
    return found.is_object() ? found : json::object();
  }

  // Providers accept a refresh token once, so processes take turns, and use what the one before has stored.
  outcome<bool> refresh(const login_hints& at, const interrupt* stop) {
    auto turn = TRY(lock_configuration(file_.parent_path()));
    auto used = text_of(std::exchange(stored_, load()), "access_token");
    if (text_of(stored_, "access_token") != used) return !stored_.empty();
    auto issuer = text_of(stored_, "issuer"), secret = text_of(stored_, "refresh_token");
    if (secret.empty() || (!issuer.empty() && issuer != at.issuer)) return false;
    auto fresh = refresh_tokens(at, secret, stop);
    if (!fresh && fresh.error().code == fault::forbidden) return false;
    if (!fresh) return tl::unexpected{fresh.error()};
    if (!fresh->contains("refresh_token")) (*fresh)["refresh_token"] = secret;
    TRY(store(at, *fresh));
    return true;
  }

  outcome<void> store(const login_hints& at, const json& response) {
    constexpr long day = 86400, margin = 10;
    auto lifetime = response.contains("expires_in") && response["expires_in"].is_number()
                        ? std::clamp(response["expires_in"].get<long>(), 0L, 365 * day)
                        : day;
    stored_ = {{"access_token", text_of(response, "access_token")},
               {"token_type", "Bearer"},
               {"refresh_token", text_of(response, "refresh_token")},
               {"expiry", to_rfc3339(ns_from_now(std::chrono::seconds{std::max(lifetime - margin, lifetime / 2)}))},
               {"issuer", at.issuer},
               {"client_id", at.client}};
    return replace_file(file_.parent_path(), file_.filename(), dump_json(stored_), 0600);
  }

  std::filesystem::path file_;
  std::string remote_;
  bool may_ask_;
  std::mutex lock_;
  json stored_;
};

} // namespace

std::shared_ptr<token_source> tokens_of_environment() {
  const char* set = std::getenv("LXD_AUTH_BEARER_TOKEN");
  return set && *set ? std::make_shared<fixed_token>(trimmed(set)) : nullptr;
}

std::shared_ptr<token_source> oidc_tokens_of(const client_configuration& known, const std::string& remote,
                                             bool may_ask) {
  return std::make_shared<oidc_tokens>(known.oidc_tokens(remote), remote, may_ask);
}

} // namespace troupe
