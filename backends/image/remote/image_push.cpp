#include "backends/image/remote/image_push.hpp"

#include "backends/image/remote/foreign_json.hpp"
#include "backends/image/remote/image_protocol.hpp"
#include "messages/json_read.hpp"
#include "messages/percent.hpp"

namespace troupe {
namespace {

constexpr int succeeded = 200, running_below = 200; // LXD's codes of an operation's state
constexpr std::string_view one_wait = "20";         // seconds, less than a silent server is given
constexpr uint64_t answer_max = 1 << 20;

tl::unexpected<error> refused(const image_target& to, const std::string& why) {
  return fail(fault::backend_failed, shown_web_url(to.server) + " did not accept the image: " + why);
}

// An answer of LXD's API: its `metadata`, which is an operation.
outcome<json> ask(const image_target& to, web_transfer what, const std::function<void(uint64_t)>& sent,
                  const cancel_token& stop) {
  what.by = to.by;
  what.bytes_max = answer_max;
  what.any_status = true;
  std::string text;
  web_receiver receiver{
      {}, [&](std::string_view bytes) -> outcome<void> { return text.append(bytes), outcome<void>{}; }, sent};
  auto reply = transfer_web(what, receiver, stop);
  if (!reply) return tl::unexpected{reply.error()};
  auto answer = parse_json_text(text).value_or(json{});
  if (reply->status >= 400)
    return refused(to,
                   word(answer, "error").empty() ? "status " + std::to_string(reply->status) : word(answer, "error"));
  auto& operation = part(answer, "metadata");
  if (!operation.is_object() || word(operation, "id").empty())
    return refused(to, "it does not answer as an LXD server does");
  return operation;
}

web_transfer upload(const image_target& to, const image_form& image) {
  web_transfer out;
  out.method = "POST";
  out.url = below(to.server, "1.0/images");
  if (!to.project.empty()) out.url += "?project=" + percent_encoded(to.project);
  std::string profiles;
  for (auto& each : to.profiles) profiles += (profiles.empty() ? "profile=" : "&profile=") + percent_encoded(each);
  out.headers = {"Content-Type: " + image.content_type};
  for (std::string product : {"X-LXD-", "X-Incus-"}) { // each server reads its own
    out.headers.push_back(product + "fingerprint: " + to.fingerprint);
    out.headers.push_back(product + "secret: " + to.secret);
    out.headers.push_back(product + "filename: " + image.filename);
    if (!profiles.empty()) out.headers.push_back(product + "profiles: " + profiles);
  }
  for (auto& part : image.parts) out.body.push_back({part.text, part.file.get(), part.size});
  return out;
}

} // namespace

outcome<void> push_image(const image_target& to, const image_form& image, const progress_sink& progress,
                         const cancel_token& stop) {
  uint64_t total = 0;
  for (auto& part : image.parts) total += part.size;
  auto operation = ask(
      to, upload(to, image), [&](uint64_t done) { progress(done, total); }, stop);
  auto code = [&] { return operation ? part(*operation, "status_code") : json{}; };
  if (!operation) return tl::unexpected{operation.error()};
  auto secret = word(part(*operation, "metadata"), "secret");
  web_transfer wait;
  wait.url = below(to.server, "1.0/operations/" + percent_encoded(word(*operation, "id")) +
                                  "/wait?timeout=" + std::string{one_wait} + "&secret=" + percent_encoded(secret) +
                                  "&project=" + percent_encoded(to.project.empty() ? "default" : to.project));
  while (operation && code().is_number_integer() && code().get<int>() < running_below)
    operation = ask(to, wait, {}, stop);
  if (!operation) return tl::unexpected{operation.error()};
  if (code() != succeeded) return refused(to, word(*operation, "err"));
  return {};
}

} // namespace troupe
