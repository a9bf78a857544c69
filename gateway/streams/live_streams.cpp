#include "gateway/streams/live_streams.hpp"

#include "gateway/http/error_response.hpp"

#include "runtime/base/uuid.hpp"

#include <algorithm>
#include <atomic>
#include <openssl/crypto.h>

namespace troupe {

namespace {

/// Of an operation that was over before its client had connected everything: who comes too late finds an end instead of
/// an error.
struct ended_streams : stream_set {
  void connected(const std::string&, std::shared_ptr<websocket> socket) override { socket->close(); }
  void abandoned() override {}
  void cut() override {}
  outcome<std::vector<std::string>> offer_seat(window_size) override {
    return fail(fault::wrong_state, "The command has ended");
  }
};

} // namespace

struct live_streams::data {
  struct entry {
    std::map<std::string, std::string> secrets; // of streams that are not connected yet
    std::vector<std::string> required;
    std::shared_ptr<stream_set> streams;
    std::string owner;
    std::string guest = {};  // who attached
    bool is_awaited = false; // there is still time to connect
  };
  std::map<std::string, entry> open; // only on the loop's thread
  std::map<uint64_t, loop::handle_ptr> timers;
  std::atomic<uint64_t> next_timer{1};

  void after_start(const std::string& operation, const std::function<void()>& then) {
    auto at = open.find(operation);
    at == open.end() ? then() : std::shared_ptr { at->second.streams } -> after_start(then);
  }

  /// The names of its streams.
  outcome<std::vector<std::string>> offer_seat(const std::string& operation, const std::string& user,
                                               window_size size) {
    auto at = open.find(operation);
    if (at == open.end()) return fail(fault::not_found, "The command is no longer running");
    auto names = at->second.streams->offer_seat(size);
    if (!names) return names;
    at->second.secrets.clear();
    at->second.guest = user;
    return names;
  }
};

live_streams::live_streams(loop& on) : on_{on}, data_{std::make_shared<data>()} {}

live_streams::~live_streams() { close_all(); }

void live_streams::close_all() {
  on_.post([d = data_] {
    d->open.clear();
    d->timers.clear();
  });
}

uint64_t live_streams::after(std::chrono::milliseconds delay, std::function<void()> then) {
  auto id = data_->next_timer++;
  on_.post([this, d = data_, id, delay, then = std::move(then)] {
    d->timers[id] = on_.after(delay, [weak = std::weak_ptr{d}, id, then] {
      then();
      if (auto alive = weak.lock()) alive->timers.erase(id);
    });
  });
  return id;
}

void live_streams::cancel(uint64_t timer) {
  on_.post([d = data_, timer] { d->timers.erase(timer); });
}

void live_streams::unused_secrets(const std::string& operation, const std::string& user,
                                  std::function<void(secret_map)> then) {
  on_.post([d = data_, operation, user, then = std::move(then)] {
    auto at = d->open.find(operation);
    then(at != d->open.end() && at->second.owner == user ? at->second.secrets : secret_map{});
  });
}

void live_streams::open(const std::string& operation, const std::string& owner,
                        std::map<std::string, std::string> secrets, std::vector<std::string> required,
                        std::shared_ptr<stream_set> streams, std::chrono::seconds within) {
  on_.post([d = data_, operation, owner, secrets = std::move(secrets), required, streams = std::move(streams)] {
    d->open[operation] = {secrets, required, streams, owner, {}, !required.empty()};
  });
  if (required.empty()) return;
  after(within, [d = data_, operation] {
    auto at = d->open.find(operation);
    if (at == d->open.end()) return;
    auto& entry = at->second;
    entry.is_awaited = false;
    bool missing = entry.required.empty() || std::any_of(entry.required.begin(), entry.required.end(),
                                                         [&](auto& name) { return entry.secrets.count(name) > 0; });
    if (!missing) return;
    auto abandoned = entry.streams;
    d->open.erase(at);
    abandoned->abandoned();
  });
}

void live_streams::close(const std::string& operation) {
  on_.post([d = data_, operation] {
    auto at = d->open.find(operation);
    if (at == d->open.end()) return;
    auto& entry = at->second;
    if (!entry.is_awaited || entry.secrets.empty()) return void(d->open.erase(at));
    entry.required.clear();
    entry.streams = std::make_shared<ended_streams>();
  });
}

void live_streams::cut(const std::string& owner) {
  on_.post([d = data_, owner] {
    std::vector<std::shared_ptr<stream_set>> theirs; // cutting one closes it here
    for (auto& [operation, entry] : d->open) {
      if (entry.owner == owner)
        theirs.push_back(entry.streams);
      else if (entry.guest == owner)
        entry.streams->dismiss();
    }
    for (auto& one : theirs) one->cut();
  });
}

void live_streams::let_go() {
  on_.post([d = data_] {
    for (auto& [operation, entry] : std::exchange(d->open, {})) entry.streams->let_go();
  });
}

void live_streams::attach(const std::string& operation, const std::string& user, window_size size,
                          std::function<void(outcome<secret_map>)> then) {
  auto offer = [d = data_, operation, user, size, then = std::move(then)] {
    auto names = d->offer_seat(operation, user, size);
    if (!names) return then(tl::unexpected{names.error()});
    secret_map made;
    for (auto& name : *names) made[name] = random_hex(32);
    d->open[operation].secrets = made;
    then(std::move(made));
  };
  on_.post([d = data_, operation, offer] { d->after_start(operation, offer); });
}

void live_streams::sit_down(const std::string& operation, const std::string& user, window_size size, socket_map sockets,
                            std::function<void(outcome<std::vector<std::string>>)> then) {
  auto offer = [d = data_, operation, user, size, sockets = std::move(sockets), then = std::move(then)]() mutable {
    auto names = d->offer_seat(operation, user, size);
    if (names) {
      auto streams = d->open[operation].streams;
      if (auto control = sockets.extract("control")) streams->connected("control", std::move(control.mapped()));
      for (auto& name : *names)
        if (auto brought = sockets.extract(name)) streams->connected(name, std::move(brought.mapped()));
    }
    for (auto& [name, unused] : sockets) unused->close();
    then(std::move(names));
  };
  on_.post([d = data_, operation, offer] { d->after_start(operation, offer); });
}

void live_streams::connect(const responder& answer, const std::string& operation, const std::string& secret) {
  if (secret.empty()) return answer.send(error_response({fault::invalid, "Missing secret"}));
  on_.post([d = data_, answer, operation, secret] {
    auto at = d->open.find(operation);
    if (at == d->open.end()) return answer.send(error_response({fault::not_found, "Operation not found"}));
    auto& secrets = at->second.secrets;
    auto stream = std::find_if(secrets.begin(), secrets.end(), [&](auto& entry) {
      return entry.second.size() == secret.size() &&
             CRYPTO_memcmp(entry.second.data(), secret.data(), secret.size()) == 0;
    });
    if (stream == secrets.end()) return answer.send(error_response({fault::forbidden, "Forbidden"}));
    auto name = stream->first;
    if (!at->second.streams->stays_open(name)) secrets.erase(stream);
    answer.accept_websocket([streams = at->second.streams, name](std::shared_ptr<websocket> socket) {
      streams->connected(name, std::move(socket));
    });
  });
}

} // namespace troupe
