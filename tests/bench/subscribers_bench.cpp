// bench_subscribers bus|nats ADDRESS SUBSCRIBERS EVENTS replay|live: the readers of jetstream_bench.py. Each has its
// own connection, and only counts. Prints "ready" when all have subscribed, and the monotonic times of the start and
// the end.
#include "messages/bus.capnp.h"

#include <capnp/rpc-twoparty.h>
#include <chrono>
#include <iostream>
#include <kj/async-io.h>
#include <string>
#include <utility>
#include <vector>

using namespace troupe;

namespace {

struct progress {
  size_t left;
  kj::PromiseFulfillerPair<void> ready = kj::newPromiseAndFulfiller<void>(), done = kj::newPromiseAndFulfiller<void>();

  void count() {
    if (--left == 0) done.fulfiller->fulfill();
  }
};

class bus_reader final : public bus::EventSink::Server {
public:
  static constexpr uint32_t window = 8192;
  explicit bus_reader(progress& of) : of_{of} {}
  bus::Subscription::Client subscription = nullptr;

private:
  kj::Promise<void> deliver(DeliverContext context) override {
    for (auto one : context.getParams().getDeliveries()) {
      if (one.isEvent()) of_.count();
      if (++used_ < window / 4) continue;
      auto more = subscription.grantRequest();
      more.setCredits(std::exchange(used_, 0));
      more.send().detach([](kj::Exception&&) {});
    }
    return kj::READY_NOW;
  }

  progress& of_;
  uint32_t used_ = 0;
};

kj::Promise<void> read_bus(kj::AsyncIoStream& stream, progress& of, bool replays) {
  auto client = kj::heap<capnp::TwoPartyClient>(stream);
  auto request = client->bootstrap().castAs<bus::Bus>().eventsRequest().send().getEvents().subscribeRequest();
  auto reader = kj::heap<bus_reader>(of);
  auto& subscription = reader->subscription;
  if (replays) request.initStart().setBeginning();
  request.initFilter().setSubjects({">"});
  request.getFilter().setTypes({"lifecycle", "operation"}); // log lines are not stored
  request.setCredits(bus_reader::window);
  request.setTo(kj::mv(reader));
  auto sent = request.send();
  subscription = sent.getSubscription();
  return sent
      .then([&of](auto&&) {
        of.ready.fulfiller->fulfill();
        return kj::Promise<void>{kj::NEVER_DONE};
      })
      .attach(kj::mv(client));
}

/// A push consumer without acknowledgements and flow control, which is JetStream's fastest.
class nats_reader {
public:
  nats_reader(kj::AsyncIoStream& stream, progress& of) : stream_{stream}, of_{of} {}

  kj::Promise<void> run(const std::string& inbox, bool replays) {
    auto body = R"({"stream_name":"events","config":{"ack_policy":"none","mem_storage":true,"deliver_subject":")" +
                inbox + R"(","deliver_policy":")" + (replays ? "all" : "new") + "\"}}";
    hello_ = "CONNECT {\"verbose\":false}\r\nSUB " + inbox + " 1\r\nSUB reply." + inbox +
             " 2\r\nPUB $JS.API.CONSUMER.CREATE.events reply." + inbox + ' ' + std::to_string(body.size()) + "\r\n" +
             body + "\r\n";
    return stream_.write(hello_.data(), hello_.size()).then([this] { return read(0); });
  }

private:
  kj::Promise<void> read(size_t kept) {
    return stream_.read(buffer_.data() + kept, 1, buffer_.size() - kept).then([this, kept](size_t size) {
      std::string_view rest{buffer_.data(), kept + size};
      for (size_t end = 0; (end = rest.find('\n')) != std::string_view::npos; rest.remove_prefix(end + 1)) {
        if (rest.starts_with("MSG reply.")) of_.ready.fulfiller->fulfill();
        if (rest.starts_with("MSG events.")) of_.count();
      }
      std::copy(rest.begin(), rest.end(), buffer_.begin());
      return read(rest.size());
    });
  }

  kj::AsyncIoStream& stream_;
  progress& of_;
  std::string hello_, buffer_ = std::string(256 << 10, '\0');
};

int64_t monotonic_ns() { return std::chrono::steady_clock::now().time_since_epoch().count(); }

} // namespace

// NOLINTNEXTLINE(bugprone-exception-escape)
int main(int argc, char** argv) {
  std::vector<std::string> words{argv + 1, argv + argc};
  auto io = kj::setupAsyncIo();
  auto address = io.provider->getNetwork().parseAddress(words.at(1)).wait(io.waitScope);
  kj::Vector<kj::Promise<void>> ends;
  auto start = monotonic_ns();
  for (int i = 0; i < std::stoi(words.at(2)); ++i) {
    auto stream = address->connect().wait(io.waitScope);
    auto of = kj::heap<progress>(progress{std::stoul(words.at(3))});
    auto nats = kj::heap<nats_reader>(*stream, *of);
    bool replays = words.at(4) == "replay";
    auto reading = words[0] == "bus" ? read_bus(*stream, *of, replays)
                                     : nats->run("inbox" + std::to_string(monotonic_ns()), replays);
    auto ready = kj::mv(of->ready.promise), done = kj::mv(of->done.promise);
    ends.add(done.attach(reading.eagerlyEvaluate([](kj::Exception&& why) {
                   std::cerr << why.getDescription().cStr() << '\n';
                   std::_Exit(1);
                 }))
                 .attach(kj::mv(nats), kj::mv(stream), kj::mv(of)));
    ready.wait(io.waitScope);
  }
  std::cout << "ready" << std::endl;
  kj::joinPromises(ends.releaseAsArray()).wait(io.waitScope);
  std::cout << start << ' ' << monotonic_ns() << std::endl;
  std::_Exit(0);
}
