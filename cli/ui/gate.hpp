#pragma once

#include "cli/ui/message_scanner.hpp"

#include <chrono>
#include <functional>
#include <mutex>
#include <optional>
#include <sys/types.h>

namespace troupe {

/// Who may pass the relay: a browser that has used one of its links, and so has its cookie. Any thread.
class relay_gate {
public:
  using moment = std::chrono::system_clock::time_point; // it goes on while a laptop sleeps
  /// Whose socket the request came from; nothing: that is not known. Asked only where it matters.
  using sender = std::function<std::optional<uid_t>()>;

  static outcome<std::unique_ptr<relay_gate>> make(const std::string& port);

  /// Good once, for ten minutes.
  outcome<std::string> new_link(moment now);
  /// For a command line, which all users of the host can read: it tells nothing, and leads to a link only for a
  /// process of `user`.
  outcome<std::string> new_link_for(uid_t user, moment now);

  /// The relay's own answer; nothing: the request is for the daemon.
  std::optional<std::string> judge(const message_head& request, moment now, const sender& sent_by);

private:
  struct ticket {
    std::string secret;
    moment ends;
    std::optional<uid_t> only_for;
  };

  outcome<std::string> add_ticket(const std::string& host, std::optional<uid_t> only_for, moment now);
  std::optional<ticket> take_ticket(std::string_view secret, moment now, const sender& sent_by);
  std::string redeem(const message_head& request, std::string_view secret, moment now, const sender& sent_by);
  bool is_own_host(const std::string& authority) const;
  bool has_cookie(const message_head& request) const;

  std::string port_;
  std::string host_;   // browsers send a name's cookies to all its ports: nobody else knows this name
  std::string cookie_; // NAME=VALUE; two relays that are reached as localhost need two names
  std::mutex lock_;
  std::vector<ticket> tickets_; // guarded by lock_
};

} // namespace troupe
