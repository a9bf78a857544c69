#include "cli/web/file_server.hpp"

#include "cli/base/fields.hpp"
#include "cli/base/interrupt.hpp"
#include "cli/web/client_stream.hpp"
#include "cli/web/crowd.hpp"
#include "cli/web/file_answer.hpp"

#include <boost/beast/core/flat_buffer.hpp>
#include <boost/beast/http/empty_body.hpp>
#include <boost/beast/http/parser.hpp>
#include <ctime>

namespace troupe {
namespace {

namespace http = boost::beast::http;
using namespace std::chrono;
using request_parser = http::request_parser<http::empty_body>;

constexpr uint32_t head_bytes_max = 16 << 10;
constexpr size_t piece_bytes = 64 << 10;
constexpr seconds head_time{10};  // for a handshake and a head, and between two requests
constexpr seconds piece_time{60}; // for a piece of a file
constexpr seconds farewell_time{2};

std::string_view text_of(boost::string_view text) { return {text.data(), text.size()}; }

/// The requests of one client, one after the other.
class conversation {
public:
  conversation(client_stream stream, int tree) : stream_{std::move(stream)}, tree_{tree} {}

  void run() {
    while (answer_next()) {
    }
  }

private:
  /// Whether another request may follow.
  bool answer_next() {
    request_parser parser;
    parser.header_limit(head_bytes_max);
    int refusal = read_head(parser);
    if (refusal > 0) send({.status = refusal}, false, false);
    if (refusal != 0) return false;
    auto& head = parser.get();
    auto header = [&](http::field name) { return text_of(head[name]); };
    auto answer = answer_from(tree_, {text_of(head.method_string()), text_of(head.target()), header(http::field::range),
                                      header(http::field::if_range), header(http::field::if_none_match),
                                      header(http::field::if_modified_since)});
    bool goes_on = parser.is_done() && head.keep_alive(); // what has a body is answered without reading it
    return send(answer, head.method() == http::verb::head, goes_on) && goes_on;
  }

  /// 0: it is there; above: the status to refuse it with; below: the client is gone.
  int read_head(request_parser& parser) {
    auto until = steady_clock::now() + head_time;
    for (;;) {
      boost::beast::error_code problem;
      if (input_.size() > 0) input_.consume(parser.put(input_.data(), problem));
      if (problem == http::error::header_limit) return 431;
      if (problem && problem != http::error::need_more) return 400;
      if (parser.is_header_done()) return 0;
      auto space = input_.prepare(head_bytes_max);
      auto got = stream_.read(space.data(), space.size(), until);
      if (!got || *got == 0) return -1;
      input_.commit(*got);
    }
  }

  bool send(const file_answer& answer, bool head_only, bool goes_on) {
    auto status = static_cast<http::status>(answer.status);
    auto text = "HTTP/1.1 " + std::to_string(answer.status) + ' ' +
                std::string{text_of(http::obsolete_reason(status))} +
                "\r\nServer: troupe\r\nDate: " + http_date(std::time(nullptr)) + "\r\n";
    for (auto& [name, value] : answer.headers) text.append(name).append(": ").append(value).append("\r\n");
    if (answer.status != 304) text += "Content-Length: " + std::to_string(answer.size) + "\r\n";
    text += goes_on ? "\r\n" : "Connection: close\r\n\r\n";
    bool sent =
        stream_.write(text, steady_clock::now() + piece_time) && (head_only || !answer.file || send_file(answer));
    if (sent && !goes_on) stream_.finish(steady_clock::now() + farewell_time);
    return sent;
  }

  bool send_file(const file_answer& answer) {
    piece_.resize(piece_bytes);
    for (uint64_t at = answer.begin, end = at + answer.size; at < end;) {
      auto got = ::pread(answer.file.get(), piece_.data(), std::min<uint64_t>(piece_.size(), end - at),
                         static_cast<off_t>(at));
      if (got <= 0) return false; // it became shorter: the client sees that something is missing
      std::string_view bytes{piece_.data(), static_cast<size_t>(got)};
      if (!stream_.write(bytes, steady_clock::now() + piece_time)) return false;
      at += bytes.size();
    }
    return true;
  }

  client_stream stream_;
  int tree_;
  boost::beast::flat_buffer input_;
  std::string piece_;
};

} // namespace

void serve_files(const file_server& what, const interrupt& stop) {
  serve_clients({what.socket.get()}, stop, [&](unique_fd socket) {
    conversation{{std::move(socket), what.tls, stop}, what.tree.get()}.run();
  });
}

} // namespace troupe
