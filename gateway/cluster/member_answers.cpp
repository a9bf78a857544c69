#include "gateway/cluster/member_answers.hpp"

#include "gateway/cluster/member_headers.hpp"
#include "gateway/http/body_pipe.hpp"
#include "gateway/http/error_response.hpp"
#include "gateway/http/http_parser.hpp"
#include "gateway/http/http_spool.hpp"
#include "gateway/http/stream_relay.hpp"
#include "messages/json_read.hpp"
#include "messages/json_text.hpp"

#include <nlohmann/json.hpp>

namespace troupe {
namespace {

constexpr uint64_t held_bytes_max = 1 << 20; // a longer body goes to the client while it comes
constexpr size_t metadata_bytes_max = 64 << 20;

fault fault_of_status(int status) {
  for (auto one : {fault::invalid, fault::forbidden, fault::not_found, fault::busy, fault::precondition,
                   fault::too_large, fault::unavailable})
    if (to_http(one) == status) return one;
  return fault::backend_failed;
}

void after_answer(const answer_wait& wait, const answer_head& head, std::function<void()> then) {
  if (wait.whom == 0) return then();
  auto events = wait.for_events && head.status != 202 ? number_in(head.headers, events_header) : 0;
  wait.client.after_reaching(wait.whom, number_in(head.headers, applied_header), events, std::move(then));
}

class metadata_answer final : public member_answer {
public:
  metadata_answer(answer_wait wait, std::function<void(outcome<std::string>)> then)
      : wait_{wait}, then_{std::move(then)} {}

private:
  void on_head(answer_head head, http_exchange& from) override {
    head_ = std::move(head);
    from_ = &from;
    if (head_.length.value_or(0) > metadata_bytes_max) from.cancel();
  }
  void on_body(std::string_view bytes) override { // LXD sends chunks, and no length
    if ((body_ += bytes).size() > metadata_bytes_max) from_->cancel();
  }
  void on_done() override {
    after_answer(wait_, head_, [then = then_, got = read()] { then(got); });
  }
  void on_failed(const error& why) override { then_(tl::unexpected{why}); }

  outcome<std::string> read() const {
    auto json = parse_json_text(body_).value_or(nlohmann::json{});
    if (!json.is_object() || !json["error"].is_string())
      return fail(fault::backend_failed, "The answer of the other server cannot be parsed");
    if (head_.status >= 400) return fail(fault_of_status(head_.status), json["error"].get<std::string>());
    return dump_json(json["metadata"]);
  }

  answer_wait wait_;
  std::function<void(outcome<std::string>)> then_;
  http_exchange* from_ = nullptr;
  answer_head head_;
  std::string body_;
};

class file_answer final : public member_answer, public std::enable_shared_from_this<file_answer> {
public:
  file_answer(member_client& client, std::function<void(outcome<unique_fd>)> then)
      : context_{client.context()}, then_{std::move(then)} {}

private:
  void on_head(answer_head head, http_exchange& from) override {
    from_ = &from;
    if (head.status != 200) return end(fail(fault_of_status(head.status), "The member did not return the file"));
    spool_ = std::make_shared<http_spool>(context_, [self = shared_from_this()] { self->moved(); });
  }
  void on_body(std::string_view bytes) override {
    spool_->append(bytes);
    moved();
  }
  void on_done() override {
    from_ = nullptr;
    spool_->finish();
    moved();
  }
  void on_failed(const error& why) override {
    from_ = nullptr;
    end(tl::unexpected{why});
  }

  void moved() {
    if (!spool_) return;
    if (spool_->failure() != 0) return end(fail_errno(spool_->failure(), "Cannot store the file"));
    if (spool_->finished()) return end(spool_->take());
    if (from_) from_->pause(spool_->full());
  }
  void end(outcome<unique_fd> file) {
    auto self = shared_from_this();
    if (auto then = std::exchange(then_, nullptr)) then(std::move(file));
    if (auto spool = std::exchange(spool_, nullptr)) spool->abandon();
    if (from_) from_->cancel();
  }

  std::shared_ptr<http_context> context_;
  std::function<void(outcome<unique_fd>)> then_;
  std::shared_ptr<http_spool> spool_;
  http_exchange* from_ = nullptr;
};

class relayed_answer final : public member_answer {
public:
  relayed_answer(answer_wait wait, responder to) : wait_{wait}, to_{std::move(to)} {}

private:
  void on_head(answer_head head, http_exchange& from) override {
    head_ = std::move(head);
    if (head_.length.value_or(UINT64_MAX) <= held_bytes_max) return;
    auto made = body_pipe::make(wait_.client.context(), from);
    if (!made) return from.cancel();
    pipe_ = std::move(made->first);
    to_.send(response(pipe_stream{std::move(made->second), head_.length}));
  }
  void on_body(std::string_view bytes) override { pipe_ ? pipe_->write(bytes) : void(body_ += bytes); }
  void on_done() override {
    if (pipe_) return pipe_->finish();
    auto whole = std::make_shared<http_response>(response(std::move(body_)));
    if (head_.length == 0) whole->body.clear(); // the length that a HEAD states stays
    after_answer(wait_, head_, [to = to_, whole] { to.send(std::move(*whole)); });
  }
  stream_user on_upgrade(std::unique_ptr<http_stream> stream, const std::string& early) override {
    auto ends = relay_sockets();
    if (!ends) {
      on_failed(ends.error());
      return nullptr;
    }
    to_.hand_over(std::string{find_header(head_.headers, "Upgrade")}, std::move(ends->first));
    return stream_relay::start(std::move(stream), std::move(ends->second), nullptr, {}, early);
  }
  void on_failed(const error& why) override { pipe_ ? pipe_->break_off() : to_.send(error_response(why)); }
  bool is_awaited() const override { return !to_.gone(); }

  http_response response(body_part body) const {
    http_response out{head_.status, head_.headers};
    std::erase_if(out.headers, [](auto& one) {
      return one.first == applied_header || one.first == events_header || same_text(one.first, "Date") ||
             one.first.starts_with("Access-Control-");
    });
    out.body.push_back(std::move(body));
    return out;
  }

  answer_wait wait_;
  responder to_;
  answer_head head_;
  std::string body_;
  std::shared_ptr<body_pipe> pipe_;
};

struct event_count_answer final : member_answer {
  std::function<void(outcome<uint64_t>)> then;
  outcome<uint64_t> count = fail(fault::unavailable, "The member did not report its events");

  void on_head(answer_head head, http_exchange&) override {
    if (!find_header(head.headers, events_header).empty()) count = number_in(head.headers, events_header);
  }
  void on_body(std::string_view) override {}
  void on_done() override { then(count); }
  void on_failed(const error& why) override { then(tl::unexpected{why}); }
};

struct socket_answer final : member_answer {
  unique_fd socket;

  void on_head(answer_head, http_exchange&) override {}
  void on_body(std::string_view) override {}
  void on_done() override {}
  stream_user on_upgrade(std::unique_ptr<http_stream> stream, const std::string& early) override {
    return stream_relay::start(std::move(stream), std::move(socket), nullptr, {}, early);
  }
  void on_failed(const error&) override {}
};

} // namespace

answer_wait wait_for(member_client& client, member_id whom, const outgoing_request& request) {
  bool reads = request.method == "GET" || request.method == "HEAD";
  bool is_inside = request.target.find("/files?") != std::string::npos; // no record says what files an instance has
  return {client, whom, reads ? request.target.starts_with("/1.0/operations/") : !is_inside};
}

std::shared_ptr<member_answer> into_metadata(answer_wait wait, std::function<void(outcome<std::string>)> then) {
  return std::make_shared<metadata_answer>(wait, std::move(then));
}

std::shared_ptr<member_answer> into_file(member_client& client, std::function<void(outcome<unique_fd>)> then) {
  return std::make_shared<file_answer>(client, std::move(then));
}

std::shared_ptr<member_answer> into_responder(answer_wait wait, responder to) {
  return std::make_shared<relayed_answer>(wait, std::move(to));
}

std::shared_ptr<member_answer> into_event_count(std::function<void(outcome<uint64_t>)> then) {
  auto made = std::make_shared<event_count_answer>();
  made->then = std::move(then);
  return made;
}

std::shared_ptr<member_answer> into_socket(unique_fd socket) {
  auto made = std::make_shared<socket_answer>();
  made->socket = std::move(socket);
  return made;
}

} // namespace troupe
