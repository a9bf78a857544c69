#include "cli/ui/own_answers.hpp"

#include "messages/json_text.hpp"

#include <nlohmann/json.hpp>

namespace troupe {
namespace {

constexpr std::pair<int, const char*> status_words[] = {{200, "OK"},
                                                        {303, "See Other"},
                                                        {400, "Bad Request"},
                                                        {403, "Forbidden"},
                                                        {431, "Request Header Fields Too Large"},
                                                        {503, "Service Unavailable"}};

/// `headers`: whole lines.
std::string answer_of(int status, const std::string& headers, const std::string& body) {
  auto out = "HTTP/1.1 " + std::to_string(status) + ' ';
  for (auto& [number, words] : status_words)
    if (number == status) out += words;
  return out + "\r\n" + headers + "Content-Length: " + std::to_string(body.size()) +
         "\r\nCache-Control: no-store\r\nReferrer-Policy: no-referrer\r\nX-Content-Type-Options: nosniff\r\n"
         "Content-Security-Policy: default-src 'none'; frame-ancestors 'none'\r\nConnection: close\r\n\r\n" +
         body;
}

bool asks_for_page(const message_head& request) {
  auto path = request.target.substr(0, request.target.find('?'));
  return path == "/" || path == "/ui" || path.starts_with("/ui/");
}

} // namespace

std::string refusal_of(const message_head& request, int status, const std::string& why) {
  if (asks_for_page(request)) return answer_of(status, "Content-Type: text/plain; charset=utf-8\r\n", why + ".\n");
  nlohmann::json envelope{{"type", "error"},      {"status", ""}, {"status_code", 0},   {"operation", ""},
                          {"error_code", status}, {"error", why}, {"metadata", nullptr}};
  return answer_of(status, "Content-Type: application/json\r\n",
                   dump_json(envelope, {.on_bad_utf8 = bad_utf8::replace}) + '\n');
}

std::string way_to_ui(int status, const std::string& text, const std::string& cookie) {
  return answer_of(
      status, "Content-Type: text/html; charset=utf-8\r\n" + (cookie.empty() ? "" : "Set-Cookie: " + cookie + "\r\n"),
      R"(<!doctype html><html lang="en"><meta name="color-scheme" content="light dark">)"
      R"(<meta http-equiv="refresh" content="0; url=/ui/"><title>Troupe</title><p><a href="/ui/">)" +
          text + "</a>\n");
}

std::string redirect_to(const std::string& url) { return answer_of(303, "Location: " + url + "\r\n", ""); }

} // namespace troupe
