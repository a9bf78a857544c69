#include "net/ovsdb/client.hpp"

#include "messages/json_text.hpp"
#include "messages/try.hpp"
#include "net/ovsdb/connection.hpp"
#include "runtime/base/text.hpp"

#include <csignal>
#include <mutex>
#include <poll.h>
#include <sys/eventfd.h>
#include <thread>

namespace troupe {
namespace {

using nlohmann::json;
using std::chrono::milliseconds;

constexpr milliseconds connect_patience{2000}, echo_after{4000}, silence_max{8000}, first_pause{25}, pause_max{1000};
constexpr milliseconds election_patience{3000}, follower_session_max{60'000};
constexpr ovsdb_table database_table{.name = "Database", .texts = "name", .flags = "connected leader"};

std::string monitor_params(const std::string& database, ovsdb_schema schema) {
  auto tables = json::object();
  for (auto& table : schema) tables[std::string{table.name}] = {{"columns", table.columns()}};
  return dump_json(json::array({database, database, tables}));
}

std::vector<ovsdb_change> parse_changes(ovsdb_schema schema, const json& tables) {
  std::vector<ovsdb_change> out;
  for (auto& table : schema)
    if (auto rows = tables.find(table.name); rows != tables.end())
      for (auto& [uuid, row] : rows->items())
        out.push_back(
            {&table, uuid, row.contains("new") ? std::optional{parse_ovsdb_row(table, row.at("new"))} : std::nullopt});
  return out;
}

// For a connection on which no notification can arrive yet.
outcome<json> call(ovsdb_connection& to, std::string_view method, std::string_view params,
                   ovsdb_connection::clock::time_point deadline, int interrupt) {
  to.request(method, params);
  auto reply = TRY(to.receive(deadline, interrupt));
  if (reply.is_null()) return fail(fault::unavailable, "It does not answer");
  return ovsdb_result(std::move(reply));
}

outcome<std::vector<ovsdb_rows>> select_at(const ovsdb_endpoint& endpoint, const ovsdb_address& server,
                                           std::initializer_list<ovsdb_query> queries) try {
  auto params = json::array({endpoint.database});
  for (auto& query : queries) {
    auto columns = query.table.columns();
    columns.emplace_back("_uuid");
    auto where = json::array();
    if (!query.column.empty()) where.push_back(json::array({query.column, "==", query.value}));
    params.push_back({{"op", "select"}, {"table", query.table.name}, {"where", where}, {"columns", columns}});
  }
  auto deadline = ovsdb_connection::clock::now() + connect_patience;
  auto connection = TRY(ovsdb_connection::open(endpoint, server, deadline, -1));
  auto results = TRY(call(connection, "transact", dump_json(params), deadline, -1));
  std::vector<ovsdb_rows> out;
  for (auto& query : queries) {
    auto& rows = results.at(out.size()).at("rows");
    out.emplace_back();
    for (auto& row : rows) out.back().emplace(row.at("_uuid").at(1), parse_ovsdb_row(query.table, row));
  }
  return out;
} catch (const json::exception&) {
  return fail(fault::unavailable, "It has sent a malformed reply");
}

} // namespace

class ovsdb_client::worker {
public:
  worker(ovsdb_endpoint endpoint, ovsdb_schema schema, listener notify)
      : endpoint_{std::move(endpoint)}, schema_{schema}, notify_{std::move(notify)}, thread_{[this] { run(); }} {}

  ~worker() {
    ::eventfd_write(stop_.get(), 1);
    ::eventfd_write(wake_.get(), 1);
    thread_.join();
  }

  void submit(std::string operations, when_done then) {
    std::unique_lock held{lock_};
    if (!is_connected_) {
      held.unlock();
      return then(lost());
    }
    queued_.emplace_back(std::move(operations), std::move(then));
    ::eventfd_write(wake_.get(), 1);
  }

private:
  using clock = ovsdb_connection::clock;
  static constexpr ovsdb_schema server_schema{&database_table, 1};

  tl::unexpected<error> lost() const {
    return fail(fault::unavailable, "The connection to " + endpoint_.text() + " was lost");
  }

  bool stops_within(milliseconds pause) const {
    pollfd stop{stop_.get(), POLLIN, 0};
    return ::poll(&stop, 1, static_cast<int>(pause.count())) > 0;
  }

  // A round tries each server. If there are only followers for longer than an election takes, it uses one of them.
  void run() {
    pthread_setname_np(pthread_self(), "ovsdb");
    std::signal(SIGPIPE, SIG_IGN); // OpenSSL writes without MSG_NOSIGNAL
    auto pause = first_pause;
    do {
      accepts_follower_ = std::exchange(found_follower_, false) && leaderless_since_ &&
                          clock::now() - *leaderless_since_ > election_patience;
      std::vector<std::string> problems;
      for (size_t tried = 0; tried < endpoint_.servers.size() && !stops_within({}); ++tried) {
        auto& server = endpoint_.servers[next_server_++ % endpoint_.servers.size()];
        auto began = clock::now();
        problems.push_back(server.text + ": " + serve(server).error().message);
        if (!end_session()) continue;
        found_follower_ = false;
        if (clock::now() - began > pause_max) pause = first_pause;
        problems = {problems.back()};
        break;
      }
      notify_({ovsdb_event::disconnected, {}, joined(problems, "; ")});
    } while (!stops_within(std::exchange(pause, std::min(2 * pause, pause_max))));
  }

  // Returns whether there was a session.
  bool end_session() {
    std::unique_lock held{lock_};
    bool was_connected = std::exchange(is_connected_, false);
    auto unsent = std::exchange(queued_, {});
    held.unlock();
    for (auto& [id, then] : std::exchange(sent_, {})) then(lost());
    for (auto& [operations, then] : unsent) then(lost());
    return was_connected;
  }

  outcome<void> check_standing(const json& tables) {
    for (auto& change : parse_changes(server_schema, tables)) {
      if (!change.row || change.row->text("name") != endpoint_.database) continue;
      if (change.row->text("connected").empty()) return fail(fault::unavailable, "It has no quorum");
      if (endpoint_.servers.size() == 1 || !change.row->text("leader").empty()) {
        accepts_follower_ = false;
        leaderless_since_.reset();
        continue;
      }
      if (accepts_follower_) continue;
      if (!leaderless_since_) leaderless_since_ = clock::now();
      found_follower_ = true;
      return fail(fault::unavailable, "It is not the leader");
    }
    return {};
  }

  // Returns only with the reason why the session has ended.
  outcome<void> serve(const ovsdb_address& server) try {
    auto deadline = clock::now() + connect_patience;
    auto connection = TRY(ovsdb_connection::open(endpoint_, server, deadline, stop_.get()));
    TRY(check_standing(
        TRY(call(connection, "monitor", monitor_params("_Server", server_schema), deadline, stop_.get()))));
    auto monitor = connection.request("monitor", monitor_params(endpoint_.database, schema_));
    for (auto probed = clock::time_point{};;) {
      bool is_probed = probed == connection.last_heard();
      auto message =
          TRY(connection.receive(connection.last_heard() + (is_probed ? silence_max : echo_after), wake_.get()));
      if (!message.is_null()) TRY(handle(std::move(message), monitor));
      TRY(send_queued(connection));
      if (accepts_follower_ && sent_.empty() && clock::now() > deadline + follower_session_max)
        return fail(fault::unavailable, "It is not the leader");
      auto silence = clock::now() - connection.last_heard();
      if (is_probed && silence >= silence_max) return fail(fault::unavailable, "It does not answer");
      if (is_probed || silence < echo_after) continue;
      connection.request("echo", "[]");
      probed = connection.last_heard();
    }
  } catch (const json::exception&) {
    return fail(fault::unavailable, "It has sent a malformed message");
  }

  outcome<void> send_queued(ovsdb_connection& connection) {
    eventfd_t count = 0;
    if (::eventfd_read(wake_.get(), &count) != 0) return {};
    if (stops_within({})) return fail(fault::cancelled, "The client has ended");
    std::lock_guard held{lock_};
    for (auto& [operations, then] : std::exchange(queued_, {}))
      sent_.emplace(connection.request("transact", "[\"" + endpoint_.database + "\"," + operations + ']'),
                    std::move(then));
    return {};
  }

  // A server that replaces or converts its database closes the connection.
  outcome<void> handle(json message, uint64_t monitor) {
    if (message["method"] == "update") {
      auto& params = message.at("params");
      if (params.at(0) == "_Server") return check_standing(params.at(1));
      notify_({ovsdb_event::changed, parse_changes(schema_, params.at(1))});
    } else if (message["id"] == monitor) {
      auto rows = parse_changes(schema_, TRY(ovsdb_result(std::move(message))));
      std::unique_lock held{lock_};
      is_connected_ = true;
      held.unlock();
      notify_({ovsdb_event::connected, std::move(rows)});
    } else if (auto sent = sent_.extract(message["id"].is_number() ? message["id"].get<uint64_t>() : 0)) {
      sent.mapped()(ovsdb_result(std::move(message)).map([](auto&&) {}));
    }
    return {};
  }

  const ovsdb_endpoint endpoint_;
  const ovsdb_schema schema_;
  const listener notify_;
  unique_fd stop_{::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)}, wake_{::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)};

  std::mutex lock_; // for these two
  bool is_connected_ = false;
  std::vector<std::pair<std::string, when_done>> queued_;

  std::map<uint64_t, when_done> sent_;
  size_t next_server_ = 0;
  bool accepts_follower_ = false, found_follower_ = false;
  std::optional<clock::time_point> leaderless_since_;
  std::thread thread_;
};

ovsdb_client::ovsdb_client(ovsdb_endpoint endpoint, ovsdb_schema schema, listener notify)
    : worker_{std::make_unique<worker>(std::move(endpoint), schema, std::move(notify))} {}

ovsdb_client::~ovsdb_client() = default;

void ovsdb_client::transact(std::string operations, when_done then) {
  worker_->submit(std::move(operations), std::move(then));
}

outcome<std::vector<ovsdb_rows>> ovsdb_select(const ovsdb_endpoint& endpoint,
                                              std::initializer_list<ovsdb_query> queries) {
  std::vector<std::string> problems;
  for (auto& server : endpoint.servers) {
    auto rows = select_at(endpoint, server, queries);
    if (rows) return rows;
    problems.push_back(server.text + ": " + rows.error().message);
  }
  return fail(fault::unavailable, joined(problems, "; "));
}

} // namespace troupe
