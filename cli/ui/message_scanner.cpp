#include "cli/ui/message_scanner.hpp"

#include "messages/http_feeder.hpp"
#include "runtime/base/text.hpp"

#include <algorithm>
#include <boost/beast/http/parser.hpp>
#include <cctype>
#include <cstdint>

namespace troupe {
namespace {

namespace http = boost::beast::http;

struct passing_body {
  struct value_type {};
  struct reader {
    template <bool IsRequest, class Fields>
    reader(http::header<IsRequest, Fields>&, value_type&) {}
    void init(const boost::optional<uint64_t>&, boost::beast::error_code& problem) { problem = {}; }
    template <class Buffers>
    size_t put(const Buffers& bytes, boost::beast::error_code& problem) {
      problem = {};
      return boost::asio::buffer_size(bytes);
    }
    void finish(boost::beast::error_code& problem) { problem = {}; }
  };
};

template <bool IsRequest>
class beast_scanner final : public message_scanner {
public:
  explicit beast_scanner(bool bodiless) {
    parser_.header_limit(head_bytes_max);
    parser_.body_limit(UINT64_MAX);
    parser_.skip(bodiless);
  }

  outcome<size_t> scan(std::string_view bytes) override {
    if (bytes.empty()) return 0;
    bool in_head = !has_head();
    boost::beast::error_code problem;
    size_t used = feeder_.put(parser_, boost::asio::buffer(bytes.data(), bytes.size()), problem);
    // Beast's limit is for one call, and it has none for the line that begins a chunk.
    head_bytes_ += in_head ? used : 0;
    size_t unfinished = problem == http::error::need_more ? bytes.size() - used : 0;
    if (problem == http::error::header_limit || (in_head ? head_bytes_ : 0) + unfinished > head_bytes_max)
      return fail(fault::too_large, "The HTTP header is too large");
    if (problem && problem != http::error::need_more)
      return fail(fault::invalid, "This is not HTTP: " + problem.message());
    return used;
  }

  bool has_head() const override { return parser_.is_header_done(); }
  bool is_done() const override { return parser_.is_done(); }

  message_head head() const override {
    auto& message = parser_.get();
    message_head out;
    if constexpr (IsRequest) {
      out.method = std::string{message.method_string()};
      out.target = std::string{message.target()};
    } else {
      out.status = static_cast<int>(message.result_int());
    }
    out.version_1_0 = message.version() == 10;
    out.keep_alive = parser_.keep_alive();
    for (auto& field : message)
      out.headers.emplace_back(lower(std::string{field.name_string()}), std::string{field.value()});
    return out;
  }

private:
  http::parser<IsRequest, passing_body> parser_;
  http_feeder feeder_;
  size_t head_bytes_ = 0;
};

} // namespace

std::unique_ptr<message_scanner> message_scanner::of(kind what) {
  if (what == kind::request) return std::make_unique<beast_scanner<true>>(false);
  return std::make_unique<beast_scanner<false>>(what == kind::answer_to_head);
}

std::vector<std::string_view> message_head::all(std::string_view name) const {
  std::vector<std::string_view> out;
  for (auto& [key, value] : headers)
    if (key == name) out.emplace_back(value);
  return out;
}

} // namespace troupe
