#include "gateway/bus/seat.hpp"

#include "messages/json_read.hpp"
#include "messages/json_text.hpp"

#include <nlohmann/json.hpp>

namespace troupe::on_bus {
namespace {

class seat_input final : public bus::ByteStream::Server {
public:
  explicit seat_input(seat_ptr of) : of_{std::move(of)} {}
  ~seat_input() noexcept(false) {
    if (!ended_) of_->at().of->background.add(say_end().catch_([](kj::Exception&&) {}));
  }

  kj::Promise<void> write(WriteContext context) override {
    if (ended_) refuse(fault::wrong_state, "The input was ended");
    auto bytes = context.getParams().getBytes().asChars();
    if (bytes.size() == 0) return kj::READY_NOW;
    return of_->say("0", {bytes.begin(), bytes.size()});
  }
  kj::Promise<void> end(EndContext) override {
    if (ended_) return kj::READY_NOW;
    return say_end();
  }

private:
  kj::Promise<void> say_end() {
    ended_ = true;
    return of_->say("0", {}, false);
  }

  seat_ptr of_;
  bool ended_ = false;
};

} // namespace

seat::seat(const place& at, const std::vector<std::string>& streams) : at_{at}, engaged_{at.of->doings} {
  for (auto& name : streams) streams_.emplace(name, std::make_shared<bus_stream>(at.with().io));
}

std::map<std::string, std::shared_ptr<websocket>> seat::sockets() const { return {streams_.begin(), streams_.end()}; }

void seat::begin(sinks to) {
  kj::Vector<kj::Promise<void>> all;
  for (auto& [name, stream] : streams_) {
    if (name == "control") {
      auto hear = [this](bus_stream::piece one) -> kj::Promise<void> {
        hear_control(one.data);
        return kj::READY_NOW;
      };
      all.add(stream->deliver(hear));
      continue;
    }
    auto sink = to.find(name);
    all.add(stream->deliver(into_sink(sink == to.end() ? kj::Maybe<bus::ByteStream::Client>{} : kj::mv(sink->second)))
                .catch_([this](kj::Exception&&) { leave(); }));
  }
  end_ = kj::joinPromises(all.releaseAsArray()).fork();
  at_.of->background.add(end_.addBranch().attach(shared_from_this()));
}

kj::Promise<void> seat::say(const std::string& stream, std::string data, bool binary) {
  return streams_.at(stream)->put(std::move(data), binary);
}

kj::Promise<void> seat::say_size(uint16_t width, uint16_t height) {
  nlohmann::json size{{"width", std::to_string(width)}, {"height", std::to_string(height)}};
  return say("control", dump_json(nlohmann::json{{"command", "window-resize"}, {"args", size}}), false);
}

bus::ByteStream::Client seat::input() { return kj::heap<seat_input>(shared_from_this()); }

void seat::leave() {
  for (auto& [name, stream] : streams_) stream->close();
}

void seat::hear_control(const std::string& text) {
  auto json = parse_json_text(text);
  if (json && json->is_object() && json->value("command", "") == "lost") lost_ += json->value("bytes", uint64_t{0});
}

} // namespace troupe::on_bus
