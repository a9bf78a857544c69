#include "gateway/rest_door.hpp"

#include "actors/cluster/health.hpp"
#include "actors/config/server_keys.hpp"
#include "actors/storage/disk_room.hpp"
#include "gateway/apply/local_api.hpp"
#include "gateway/apply/user_projects.hpp"
#include "gateway/browser_login.hpp"
#include "gateway/cluster/cluster_door.hpp"
#include "gateway/cluster/member_headers.hpp"
#include "gateway/http/door_limits.hpp"
#include "gateway/http/http_parser.hpp"
#include "gateway/oidc/login_pages.hpp"
#include "gateway/rest/admission.hpp"
#include "gateway/rest/all_projects.hpp"
#include "gateway/rest/browser.hpp"
#include "gateway/rest/cluster/forwarding.hpp"
#include "gateway/rest/image_seal.hpp"
#include "gateway/rest/login_hints.hpp"
#include "gateway/rest/overviews.hpp"
#include "gateway/rest/request.hpp"
#include "gateway/rest/request_admission.hpp"
#include "gateway/rest/routes.hpp"
#include "gateway/rest/shared_collection.hpp"
#include "gateway/streams/exec_streams.hpp"
#include "gateway/streams/live_streams.hpp"
#include "gateway/trust/authentication_log.hpp"
#include "gateway/trust/bearer_token.hpp"
#include "gateway/trust/trust.hpp"
#include "gateway/trust/trust_watch.hpp"
#include "messages/traceparent.hpp"
#include "messages/unknown_fields.hpp"
#include "runtime/base/certificate.hpp"
#include "runtime/base/uuid.hpp"

#include <utility>

namespace troupe {
namespace {

constexpr uint64_t json_limit = 4 << 20;             // a request's JSON
constexpr uint64_t strangers_limit = 64 << 10;       // the same, from somebody unknown
constexpr uint64_t upload_limit = uint64_t{1} << 40; // an image or a file

std::string project_of(const http_request& request) {
  auto given = request.parameter("project");
  if (!given.empty() && given != "default") return std::string{given};
  auto& path = request.segments;
  bool reads_image = request.method == "GET" && path.size() > 2 && path[1] == "images";
  return reads_image ? project_of_secret(request.parameter("secret"), path[2]).value_or("default") : "default";
}

/// Empty: a list of all projects, of what the caller may see there; or events by a filter or entity, which names its
/// projects itself and is judged by them.
std::string judged_project(const http_request& request, const route& row) {
  bool by_filter = (row.pattern == "/1.0/events" || row.pattern == "/1.0/events/history") &&
                   !request.parameter("filter").empty() && request.parameter("project").empty();
  bool by_entity = row.pattern == "/1.0/events/history" && !request.parameter("entity").empty() &&
                   request.parameter("project").empty();
  return by_filter || by_entity || is_of_all_projects(request, row) ? std::string{} : project_of(request);
}

std::shared_ptr<const header> head_of(const http_request& request, principal who, member_id via) {
  auto head = std::make_shared<header>();
  head->who = std::move(who);
  head->project = project_of(request);
  if (via != 0 && is_uuid(request.header(parent_header))) head->parent = request.header(parent_header);
  head->traceparent = valid_traceparent(request.header("traceparent"));
  return head;
}

// A server that takes an image of the project need not be known here.
bool shows_image_secret(const rest_request& one) {
  auto secret = one.http->parameter("secret");
  auto& path = one.http->segments;
  return !secret.empty() && path.size() > 2 && path[1] == "images" && opens_image(secret, one.project, path[2]);
}

// What a project shares with project default lies there.
outcome<void> enter_project_of(rest_request& one, const route& row, const snapshot& records) {
  one.project = one.head->project;
  // Of the others nobody learns which ones there are.
  bool is_known = one.head->who.knows(one.project) || one.project == "default" || shows_image_secret(one);
  if (!is_known || !records.get(table::projects, one.project)) {
    // `lxc` names its project in every request, also in the one that creates it.
    if (!row.pattern.starts_with("/1.0/projects")) return fail(fault::not_found, "Project not found");
    auto in_default = std::make_shared<header>(*one.head);
    one.project = in_default->project = "default";
    one.head = std::move(in_default);
  }
  if (auto judged = judge_shared(one.head->who, one.project, row, one.parameters, records); !judged) return judged;
  auto* shared = find_shared_collection(row);
  if (!shared || !shared->moves_in || one.project == "default") return {};
  auto home = home_of(records, one.project, shared->what);
  auto head = std::make_shared<header>(*one.head);
  head->project = std::move(home);
  one.head = std::move(head);
  return {};
}

struct entrance {
  door_context context;
  oidc_gate gate;
  authentication_log guests;
  login_pages pages;
  browser_login browsers;
  std::unique_ptr<trust_watch> watch;
  cookie_connections bearers{context.with, context.listeners};
  user_projects users{context.with};
};

/// Nothing: the identity provider has to be asked first.
std::optional<caller> caller_at_once(entrance& at, const http_request& request, const snapshot& records) {
  if (auto browser = at.browsers.caller_by_cookie(request, records)) return browser;
  if (auto bearer = caller_by_bearer_token(request, records)) {
    if (!bearer->refused) at.bearers.note(bearer->who.username, request.peer.address);
    return bearer;
  }
  return at.gate.caller_at_once(request, records);
}

/// The member of the cluster that sends it; 0: a client does.
member_id sending_member(const entrance& at, const http_request& request, const snapshot& records) {
  return request.peer.shown && is_clustered(records) ? cluster_door::of(at.context.with)->member_of(request.peer) : 0;
}

bool uploads_image(const route& row) { return row.method == "POST" && row.pattern == "/1.0/images"; }

/// An image that its project has no room for is refused by its head, too. JSON, or the frame of a form, comes on top.
uint64_t most_bytes(const http_request& request, const route& row, const services& with) {
  if (!uploads_image(row)) return upload_limit;
  auto records = with.db.read();
  auto room = room_for_image(records, home_of(records, project_of(request), feature::images));
  return std::min(room, upload_limit) + json_limit;
}

/// Judged before a byte of the body is kept: a stranger must not fill the disk with what is refused afterwards.
body_rule rule_of(entrance& at, const http_request& request) {
  auto found = match(request.method, request.segments);
  bool file = found.row && (found.row->upload ||
                            (found.row->takes_files && request.header("Content-Type") == "application/octet-stream"));
  body_rule out{file, file ? most_bytes(request, *found.row, at.context.with) : json_limit};
  if (file && uploads_image(*found.row)) out.observer = image_observer_for(request, at.context.with);
  if ((request.peer.address.empty() && !request.peer.is_unprivileged) || !found.row) return out;
  auto records = at.context.with.db.read();
  if (sending_member(at, request, records) != 0) return out;
  auto known = caller_at_once(at, request, records);
  if (known) welcome_pusher(known->who, request);
  bool proved = known && !known->refused; // who is not will be told why, and that needs the whole request
  auto project = request.peer.is_unprivileged && request.parameter("project").empty()
                     ? project_of_user(request.peer.uid)
                     : judged_project(request, *found.row);
  if (proved && request.peer.is_unprivileged && known->who.level == trust::none) return out; // its project is to come
  if (proved) out.forbidden = !judge_access(known->who, project, *found.row, found.parameters, records);
  if (out.forbidden && !file && known->who.knows(project) && !check_not_suspended(records, project))
    out.forbidden = false; // to say why
  if (proved && known->who.level != trust::none) return out;
  return {file, std::min(out.limit, strangers_limit), out.forbidden};
}

void dispatch(const route& row, const rest_request& one) {
  try {
    row.handle(one);
  } catch (const std::exception& broken) { // malformed stored or sent data; never the end of the daemon
    log().error("{} {}: {}", one.http->method, one.http->path, broken.what());
    reply_error(one, {fault::internal, "The request could not be handled"});
  }
}

auto server_of(const route& row) {
  return [&row](rest_request here) {
    admit(std::move(here), row, [&row](const rest_request& admitted) { dispatch(row, admitted); });
  };
}

http_response no_such_route(bool path_known) {
  auto response = error_response(
      {path_known ? fault::unsupported : fault::not_found, path_known ? "not implemented" : "not found"});
  if (path_known) response.status = 501;
  return response;
}

void turn_away(entrance& at, const rest_request& one, const std::string& why) {
  at.guests.turned_away(*one.head, one.http->peer,
                        {{"method", one.http->method}, {"path", one.http->path.substr(0, 200)}}, why);
}

/// True: the caller may go on.
bool let_in(entrance& at, const rest_request& one, const route& row, const snapshot& records,
            const std::string& doubt) {
  if (row.who == access::member && one.via != 0) return true;
  auto judged = judge_access(one.head->who, judged_project(*one.http, row), row, one.parameters, records);
  bool over_network = !one.http->peer.address.empty() && one.via == 0; // else the other member has noted it
  bool anonymous = one.head->who.username.empty();                     // also who is let in for metrics only
  if (over_network && judged && !anonymous) at.guests.came_in(*one.head);
  if (judged) return true;
  // A member that has just joined, or was removed, knocks many times a second.
  if (over_network && row.who != access::member)
    turn_away(at, one, doubt.empty() ? "The caller does not have the required permission" : doubt);
  if (auto settings = oidc_settings_of(records); anonymous && over_network && settings.on())
    tell_how_to_log_in(one.answer, settings);
  reply_error(one, judged.error());
  return false;
}

/// The door for metrics serves these and what a client asks for before them.
bool is_offered(door_kind at, const route& row) {
  return at != door_kind::metrics || row.who == access::metrics ||
         (row.method == "GET" && (row.pattern == "/" || row.pattern == "/1.0"));
}

/// A stranger is as good as a certificate for metrics where these need no authentication.
void welcome_scraper(principal& who, const route* row, const snapshot& records) {
  if (!row || row->who != access::metrics || who.level != trust::none) return;
  if (is_true(server_text(records, "core.metrics_authentication"))) return;
  who.level = trust::metrics;
  who.projects = {std::string{every_project}};
}

/// A token that is not believed: the client is told how to get another one.
void refuse_token(entrance& at, const rest_request& one, const error& why, const snapshot& records) {
  if (why.code != fault::forbidden) return reply_error(one, why);
  turn_away(at, one, why.message);
  if (auto settings = oidc_settings_of(records); settings.on()) tell_how_to_log_in(one.answer, settings);
  one.answer.send(not_authenticated(why.message));
}

constexpr const char* until_header = "X-Troupe-Trusted-Until";

/// The member that the request goes to ends the caller's commands at that time.
void pass_on_expiry(http_request& request, int64_t until) {
  std::erase_if(request.headers, [](auto& one) { return same_text(one.first, until_header); });
  if (until) request.headers.emplace_back(until_header, std::to_string(until));
}

/// By a cookie or a token. A browser shows its certificate to any name, but these only to the one that gave them.
bool is_known_without_certificate(const principal& who, const http_peer& peer) {
  return !who.username.empty() && !(peer.shown && peer.shown->fingerprint == who.username);
}

bool is_known_over_network(const rest_request& one) {
  return !one.http->peer.address.empty() && one.head->who.level != trust::none;
}

void handle(entrance& at, door_kind which, std::shared_ptr<http_request> request, responder answer, caller caller,
            const snapshot& records, member_id via = 0) {
  auto found = match(request->method, request->segments);
  if (found.row && !is_offered(which, *found.row)) found = {};
  bool is_page = found.row && found.row->handle == get_web_file;
  bool is_strangers_get = caller.who.level == trust::none && request->header("Origin").empty(); // for the login page
  bool any_name = is_page || is_strangers_get || is_known_without_certificate(caller.who, request->peer);
  if (!is_page && via == 0) keep_from_running(*request, answer); // else the member that the client speaks to does
  welcome_scraper(caller.who, found.row, records);
  welcome_pusher(caller.who, *request);
  rest_request one{at.context, std::move(request), answer, std::move(found.parameters), nullptr};
  one.via = via;
  // A client that asks to be trusted names the project that it is going to use, which it cannot know of yet.
  if (found.row && found.row->who == access::open && found.row->method == "POST" && caller.who.level == trust::none)
    one.http->query.erase("project");
  one.head = head_of(*one.http, std::move(caller.who), via);
  allow_origin(*one.http, records, answer);
  if (one.http->method == "OPTIONS") return answer.send({});
  // Behind a proxy that replaces the Host header, the page must load in order to say so.
  if (auto judged = judge_origin(*one.http, records, at.context.listeners, any_name); !judged && !is_page)
    return reply_error(one, judged.error());
  if (caller.refused) return refuse_token(at, one, *caller.refused, records);
  if (!found.row) return answer.send(no_such_route(found.path_known));
  // Scrapers must be able to see that the quorum is lost.
  if (via == 0 && is_known_over_network(one) && found.row->who != access::metrics)
    if (auto fresh = check_access_is_fresh(records, *at.context.with.cluster); !fresh)
      return reply_error(one, fresh.error());
  if (!let_in(at, one, *found.row, records, caller.doubt)) return;
  if (caller.until) at.watch->trusts(one.head->who.username, caller.until);
  auto stream = via == 0 ? claim_stream(at.context.with, *one.head, *found.row) : nullptr;
  if (!stream) return reply_error(one, stream.error());
  if (*stream) answer.hold(*stream);
  one.head =
      with_revocation(at.context.with.db, one.head, *found.row, judged_project(*one.http, *found.row), one.parameters);
  bool chooses_itself = found.row->who == access::metrics; // whose figures
  auto entered = chooses_itself ? outcome<void>{} : enter_project_of(one, *found.row, records);
  if (!entered) return reply_error(one, entered.error());
  auto serve = server_of(*found.row);
  if (via != 0 || which == door_kind::metrics || !is_clustered(records)) return serve(std::move(one));
  pass_on_expiry(*one.http, caller.until);
  serve_in_cluster(one, *found.row, serve);
}

/// It is judged on records that are at least as new as the sender's.
void receive_from_member(entrance& at, member_id via, const std::shared_ptr<http_request>& request,
                         const responder& answer) {
  auto& with = at.context.with;
  answer.before_sending([&with](http_response& response) { add_answer_headers(response, with.db.read()); });
  cluster_door::of(with)->after_applying(number_in(request->headers, applied_header), [&at, via, request, answer] {
    auto records = at.context.with.db.read();
    caller passed_on{caller_in(*request, records)};
    passed_on.until = static_cast<int64_t>(number_in(request->headers, until_header));
    handle(at, door_kind::rest_tls, request, answer, std::move(passed_on), records, via);
  });
}

void receive_from_client(entrance& at, door_kind which, std::shared_ptr<http_request> held, responder answer,
                         const snapshot& records) {
  auto known = caller_at_once(at, *held, records);
  if (which == door_kind::rest_tls && (at.pages.serve(held, answer) || at.browsers.serve(held, answer))) return;
  if (known) return handle(at, which, std::move(held), std::move(answer), std::move(*known), records);
  at.gate.find_caller(*held, [&at, which, held, answer](caller found) {
    handle(at, which, held, answer, std::move(found), at.context.with.db.read());
  });
}

/// A request of the daemon itself, in a client's name. It passes the same checks as one from that client.
void receive_from_daemon(entrance& at, http_request request, const responder& answer, const header& head,
                         member_id member) {
  auto records = at.context.with.db.read();
  auto found = match(request.method, request.segments);
  if (found.row == nullptr) return answer.send(no_such_route(found.path_known));
  auto own_head = std::make_shared<header>(header{head.who, project_of(request), {}, head.parent});
  own_head->former_id = head.former_id;
  rest_request one{at.context, std::make_shared<http_request>(std::move(request)), answer, found.parameters, own_head};
  if (!let_in(at, one, *found.row, records, {})) return;
  if (auto entered = enter_project_of(one, *found.row, records); !entered) return reply_error(one, entered.error());
  if (!is_clustered(records) || member == own_member(records)) return server_of(*found.row)(std::move(one));
  if (member != 0) return cluster_door::of(at.context.with)->forward(member, *one.http, one.head, answer);
  serve_in_cluster(one, *found.row, server_of(*found.row));
}

/// The first request of a user creates the user's project, which is also that of every request that names none.
void receive_from_user(entrance& at, const std::shared_ptr<http_request>& request, const responder& answer) {
  auto& with = at.context.with;
  auto records = with.db.read();
  auto project = project_of_user(request->peer.uid);
  if (!at.users.is_ready(request->peer.uid, records))
    return at.users.create(request->peer.uid, [&at, request, answer](const outcome<void>& done) {
      if (!done) return answer.send(error_response(done.error()));
      at.context.with.io.post([&at, request, answer] { receive_from_user(at, request, answer); });
    });
  auto user = caller_of(request->peer, records);
  if (user.who.level == trust::none)
    return answer.send(
        error_response({fault::forbidden, "The project " + project + " belongs to another user; its key " +
                                              project_owner_key + " has that user's name"}));
  bool by_filter = request->path.starts_with("/1.0/events") && !request->parameter("filter").empty() &&
                   request->parameter("durable").empty();
  if (!request->query.contains("project") && !is_true(request->parameter("all-projects")) && !by_filter) {
    request->query.emplace("project", project);
    request->target += (request->target.find('?') == std::string::npos ? "?project=" : "&project=") + project;
  }
  handle(at, door_kind::users, request, answer, std::move(user), records);
}

void receive(entrance& at, door_kind which, http_request request, responder answer) {
  auto& with = at.context.with;
  auto records = with.db.read();
  auto held = std::make_shared<http_request>(std::move(request));
  if (which == door_kind::users) return receive_from_user(at, held, answer);
  if (auto via = which == door_kind::rest_tls ? sending_member(at, *held, records) : 0)
    return receive_from_member(at, via, held, answer);
  // A member that has just started trusts no client before it has found the leader, which takes a moment.
  bool is_starting = which == door_kind::rest_tls && !held->path.starts_with("/internal/") &&
                     std::chrono::steady_clock::now() - with.started < leader_patience &&
                     !check_access_is_fresh(records, *with.cluster);
  if (!is_starting) return receive_from_client(at, which, std::move(held), std::move(answer), records);
  cluster_door::of(with)->after_election(
      [&at, which, held, answer] { receive_from_client(at, which, held, answer, at.context.with.db.read()); });
}

/// Who we are towards clients of the unix socket that say STARTTLS. The files are made with the first of them.
void lend_identity(door_context& context, std::function<void(std::shared_ptr<const tls_identity>)> answer) {
  if (auto made = context.listeners.present().identity) return answer(std::move(made));
  auto make = [&listeners = context.listeners, answer] {
    auto made = listeners.identity();
    if (!made) log().error("{}", made.error().message);
    answer(made ? *made : nullptr);
  };
  if (!context.with.blocking.submit(make)) answer(nullptr);
}

} // namespace

struct rest_door::data {
  data(services& with, tls_listeners& listeners, transfers& moves)
      : streams{with.io}, at{{with, streams, listeners, moves},  oidc_gate{with},
                             authentication_log{with},           login_pages{with, at.gate, at.guests},
                             browser_login{at.context, at.gate}, nullptr} {}

  std::unique_ptr<http_server> make_server(door_kind which) {
    auto& with = at.context.with;
    return std::make_unique<http_server>(
        with.io, http_limits_of(which), with.dir.spool, [this](const http_request& head) { return rule_of(at, head); },
        [this, which](http_request request, responder answer) {
          receive(at, which, std::move(request), std::move(answer));
        });
  }

  void close_tls() {
    for (auto which : {tls_door::https, tls_door::metrics}) at.context.listeners.close(which);
  }

  live_streams streams;
  entrance at;
  std::unique_ptr<http_server> server, user_server;
  bool closed = false;
};

rest_door::rest_door(services& with, tls_listeners& listeners, transfers& moves)
    : data_{std::make_unique<data>(with, listeners, moves)} {}

rest_door::~rest_door() { close(); }

void rest_door::close() {
  if (std::exchange(data_->closed, true)) return;
  if (data_->at.watch) data_->at.watch->stop();
  data_->close_tls();
  data_->at.context.listeners.cut_also(nullptr);
  data_->server.reset();
  data_->user_server.reset();
  data_->at.gate.close();
  data_->streams.close_all();
}

void rest_door::open(local_api& api) {
  pass_over_unknown_fields([](const std::string& path) { log().debug("Ignored the unknown field {}", path); });
  auto& context = data_->at.context;
  context.api = &api;
  context.bearers = &data_->at.bearers;
  context.oidc = &data_->at.gate;
  auto lost = [&context, &at = data_->at](const std::string& user) {
    context.listeners.disconnect([&](const http_peer& peer) { return peer.shown && peer.shown->fingerprint == user; });
    at.browsers.cut(user);
    at.bearers.cut(user);
    context.streams.cut(user);
    at.gate.forget(user);
  };
  auto distrusted = [&context, lost] {
    std::set<std::string> users;
    context.listeners.disconnect([&](const http_peer& peer) {
      bool was_trusted = peer.shown && peer.has_authority && peer.vouched;
      if (was_trusted && caller_of(peer, context.with.db.read()).who.level == trust::none)
        users.insert(peer.shown->fingerprint);
      return false;
    });
    std::ranges::for_each(users, lost);
  };
  data_->at.watch = std::make_unique<trust_watch>(context.with, lost, distrusted);
  adopt_execs(context); // before anybody can ask for them
  api.open(std::bind_front(receive_from_daemon, std::ref(data_->at)));
  context.listeners.open(tls_door::https, [d = data_.get()] { return d->make_server(door_kind::rest_tls); });
  context.listeners.open(tls_door::metrics, [d = data_.get()] { return d->make_server(door_kind::metrics); });
}

outcome<void> rest_door::listen(const std::string& unix_socket) {
  auto& context = data_->at.context;
  data_->server = data_->make_server(door_kind::rest_unix);
  data_->server->offer_starttls([&context](auto answer) { lend_identity(context, std::move(answer)); });
  context.listeners.cut_also(data_->server.get());
  return data_->server->listen_unix(unix_socket, 0660);
}

outcome<void> rest_door::listen_for_users(const std::string& unix_socket) {
  data_->user_server = data_->make_server(door_kind::users);
  return data_->user_server->listen_unix(unix_socket, 0660);
}

door_context& rest_door::context() { return data_->at.context; }

void rest_door::trusts(const std::string& user, int64_t until) { data_->at.watch->trusts(user, until); }

void rest_door::stop_listening() {
  if (data_->server) data_->server->stop_listening(); // who comes back at once is for the next daemon
  if (data_->user_server) data_->user_server->stop_listening();
  data_->streams.let_go(); // before their clients are cut off
  data_->close_tls();
}

} // namespace troupe
