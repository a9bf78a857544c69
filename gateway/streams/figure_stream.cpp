#include "gateway/streams/figure_stream.hpp"

#include "gateway/views/figure_frames.hpp"
#include "runtime/loop.hpp"

#include <algorithm>
#include <atomic>

namespace troupe {
namespace {

using figure_clock = std::chrono::steady_clock;
using figure_time = figure_clock::time_point;

constexpr std::chrono::milliseconds states_period{2000}, metrics_period{5000}, beat_period{10'000};
constexpr std::chrono::milliseconds wish_pause{100}; // between two wishes that are heard

/// The socket, and when it last got a frame. Any thread.
class figure_outlet {
public:
  explicit figure_outlet(std::weak_ptr<websocket> socket) : socket_{std::move(socket)} {}

  void send(std::string frame) {
    last_sent_ = figure_clock::now();
    if (auto socket = socket_.lock()) socket->send_text(std::make_shared<const std::string>(std::move(frame)));
  }
  /// False: the peer is behind with reading.
  bool has_room() const {
    auto socket = socket_.lock();
    return socket && socket->queued_bytes() < websocket::low_water_bytes;
  }
  figure_time last_sent() const { return last_sent_; }

private:
  std::weak_ptr<websocket> socket_;
  std::atomic<figure_time> last_sent_{figure_clock::now()};
};

/// One kind of frame, measured on a blocking thread, never twice at once: what is due meanwhile is made up for by one.
class figure_feed {
public:
  using measure = std::function<outcome<std::string>()>;

  figure_feed(std::chrono::milliseconds period, std::shared_ptr<figure_outlet> to)
      : period_{period}, to_{std::move(to)} {}

  /// Due at once; null: never. What is being measured for the wish before is not sent.
  void wish(measure next) {
    if (task_) task_->over = true;
    task_ = next ? std::make_shared<task>(std::move(next)) : nullptr;
    due_ = {};
  }

  /// Begins what is due, and tells when to come again.
  figure_time go_on(blocking_pool& threads, figure_time now) {
    if (!task_ || task_->over) return figure_time::max();
    if (now < due_) return due_;
    if (!running_.expired() || !to_->has_room() || !begin(threads)) return now + wish_pause;
    return due_ = now + period_;
  }

private:
  struct task {
    explicit task(measure how) : run{std::move(how)} {}
    const measure run;
    std::atomic<bool> over = false; // replaced, or refused: that is said once
  };

  bool begin(blocking_pool& threads) {
    auto running = std::make_shared<int>();
    running_ = running;
    return threads.submit([what = task_, to = to_, running = std::move(running)]() mutable {
      auto held = std::move(running); // let go also by a throw
      if (what->over) return;
      auto frame = what->run();
      if (what->over) return;
      if (!frame) what->over = true;
      to->send(frame ? std::move(*frame) : refusal_frame(frame.error()));
    });
  }

  const std::chrono::milliseconds period_;
  const std::shared_ptr<figure_outlet> to_;
  std::shared_ptr<task> task_;
  std::weak_ptr<int> running_; // held by the thread that measures
  figure_time due_;
};

/// Only on the loop's thread; the socket's callbacks own it.
class figure_stream {
public:
  figure_stream(services& with, principal who, const std::shared_ptr<websocket>& socket)
      : with_{with}, who_{std::move(who)}, to_{std::make_shared<figure_outlet>(socket)} {}

  // Of a flood only the newest wish is read.
  void hear(std::string text) {
    bool is_first = !unread_;
    unread_ = std::move(text);
    if (is_first) go_on();
  }

  void go_on() {
    auto now = figure_clock::now();
    auto next = read_wish(now);
    for (auto* feed : {&states_, &metrics_}) next = std::min(next, feed->go_on(with_.blocking, now));
    next = std::min(next, beat(now));
    timer_ = with_.io.after(std::chrono::ceil<std::chrono::milliseconds>(next - now), [this] { go_on(); });
  }

  void end() {
    timer_.reset();
    take({});
  }

private:
  figure_time read_wish(figure_time now) {
    if (!unread_) return figure_time::max();
    if (now < next_wish_) return next_wish_;
    if (!to_->has_room()) return now + wish_pause;
    next_wish_ = now + wish_pause;
    auto wish = read_figure_wish(*std::exchange(unread_, std::nullopt));
    take(wish.value_or(figure_wish{}));
    if (!wish) to_->send(refusal_frame(wish.error()));
    return figure_time::max();
  }

  void take(const figure_wish& wish) {
    figure_feed::measure states, metrics;
    if (!wish.instances.empty())
      states = [&with = with_, who = who_, instances = wish.instances] { return states_frame(with, who, instances); };
    if (wish.metrics)
      metrics = [&with = with_, who = who_, project = *wish.metrics] { return metrics_frame(with, who, project); };
    states_.wish(std::move(states));
    metrics_.wish(std::move(metrics));
  }

  figure_time beat(figure_time now) {
    if (auto due = to_->last_sent() + beat_period; now < due) return due;
    if (to_->has_room()) to_->send(beat_frame());
    return now + beat_period;
  }

  services& with_;
  const principal who_;
  const std::shared_ptr<figure_outlet> to_;
  figure_feed states_{states_period, to_}, metrics_{metrics_period, to_};
  std::optional<std::string> unread_;
  figure_time next_wish_;
  loop::handle_ptr timer_;
};

} // namespace

void push_figures(services& with, principal who, const std::shared_ptr<websocket>& socket) {
  auto stream = std::make_shared<figure_stream>(with, std::move(who), socket);
  stream->go_on();
  socket->on_message([stream](std::string text, bool) { stream->hear(std::move(text)); });
  socket->on_close([stream] { stream->end(); });
}

} // namespace troupe
