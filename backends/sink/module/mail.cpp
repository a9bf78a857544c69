#include "backends/sink/module/curl_options.hpp"
#include "backends/sink/module/digest.hpp"
#include "backends/sink/module/entry.hpp"
#include "backends/sink/sink_config.hpp"
#include "runtime/base/encoding.hpp"
#include "runtime/base/text.hpp"

#include <ctime>

namespace troupe {
namespace {

std::string mail_date() {
  auto now = std::time(nullptr);
  std::tm parts{};
  char out[64];
  return {out, std::strftime(out, sizeof out, "%a, %d %b %Y %H:%M:%S +0000", ::gmtime_r(&now, &parts))};
}

std::string with_crlf(std::string_view lines) { return joined(split(lines, '\n'), "\r\n"); }

/// Follows an SMTP dialog, because libcurl reports neither the text of a refusal nor its recipient.
struct smtp_dialog {
  size_t recipients = 0;                             // that were named so far
  bool is_at_recipient = false, has_bounced = false; // the last of them is refused for good
  std::string refusal;

  static int on_line(CURL*, curl_infotype type, char* bytes, size_t count, void* self) {
    auto& it = *static_cast<smtp_dialog*>(self);
    std::string line{trimmed({bytes, std::min<size_t>(count, 200)})};
    if (type == CURLINFO_HEADER_OUT) {
      it.is_at_recipient = line.starts_with("RCPT ");
      it.recipients += it.is_at_recipient ? 1 : 0;
    }
    if (type != CURLINFO_HEADER_IN || (!line.starts_with('4') && !line.starts_with('5'))) return 0;
    std::ranges::replace_if(
        line, [](unsigned char c) { return c < ' ' || c >= 0x7f; }, ' ');
    it.refusal = " (" + line + ')';
    it.has_bounced |= it.is_at_recipient && line.starts_with('5');
    return 0;
  }
};

class mail_sink final : public sink_writer {
public:
  explicit mail_sink(config_map config) : config_{std::move(config)} {}

  // No refusal is about one event, so a mail sink has no dead letters. A closed mailbox does not hold up the others.
  sink_progress write(std::span<const sink_record> records) override {
    auto to = words_of(setting("to"));
    std::optional<error> bounced;
    while (!stopped_ && !to.empty()) {
      smtp_dialog dialog;
      auto sent = send_digest({records, 32 << 10}, to, dialog);
      if (sent) return {records.size(), bounced};
      if (!dialog.has_bounced) return {0, sent.error()};
      auto refused = to.begin() + static_cast<long>(dialog.recipients) - 1;
      bounced = error{fault::backend_failed,
                      (bounced ? bounced->message + " and " : "The mail server refuses ") + *refused + dialog.refusal};
      to.erase(refused);
    }
    return {0, bounced.value_or(error{fault::cancelled, "The sink was stopped"})};
  }

  void stop() override { stopped_ = true; }

private:
  std::string setting(std::string_view key) const { return sink_setting("mail", config_, key); }

  void add_headers(curl_lines& to, std::string subject) const {
    std::ranges::replace_if(
        subject, [](unsigned char c) { return c >= 0x7f; }, '?');
    auto from = setting("from");
    to.add("Date: " + mail_date());
    to.add("From: " + from);
    to.add("To: " + joined(words_of(setting("to")), ",\r\n "));
    to.add("Subject: " + subject);
    to.add("Message-ID: <troupe." + std::to_string(std::chrono::system_clock::now().time_since_epoch().count()) +
           from.substr(from.find('@')) + '>');
    to.add("Auto-Submitted: auto-generated");
  }

  outcome<void> send_digest(const digest& what, const std::vector<std::string>& to, smtp_dialog& dialog) const {
    char problem[CURL_ERROR_SIZE] = {};
    curl_lines headers, recipients;
    add_headers(headers, what.subject);
    for (const auto& one : to) recipients.add(one);
    auto client = make_curl(setting("url"), config_, &stopped_);
    auto* curl = client.get();
    if (curl == nullptr) return fail(fault::backend_failed, "Cannot create the mail client");
    std::unique_ptr<curl_mime, void (*)(curl_mime*)> body{curl_mime_init(curl), curl_mime_free};
    auto* part = curl_mime_addpart(body.get());
    curl_mime_data(part, with_crlf(what.text).c_str(), CURL_ZERO_TERMINATED);
    curl_mime_type(part, "text/plain; charset=utf-8");
    curl_mime_encoder(part, "quoted-printable");
    curl_easy_setopt(curl, CURLOPT_MIMEPOST, body.get());
    curl_easy_setopt(curl, CURLOPT_HTTPHEADER, headers.first);
    curl_easy_setopt(curl, CURLOPT_MAIL_FROM, setting("from").c_str());
    curl_easy_setopt(curl, CURLOPT_MAIL_RCPT, recipients.first);
    curl_easy_setopt(curl, CURLOPT_USE_SSL,
                     static_cast<long>(is_true(setting("starttls")) ? CURLUSESSL_ALL : CURLUSESSL_NONE));
    curl_easy_setopt(curl, CURLOPT_TIMEOUT_MS, static_cast<long>(sink_timeout("mail", config_).count()));
    curl_easy_setopt(curl, CURLOPT_FORBID_REUSE, 1L); // so that the time limit also covers QUIT
    curl_easy_setopt(curl, CURLOPT_ERRORBUFFER, problem);
    curl_easy_setopt(curl, CURLOPT_VERBOSE, 1L);
    curl_easy_setopt(curl, CURLOPT_DEBUGFUNCTION, &smtp_dialog::on_line);
    curl_easy_setopt(curl, CURLOPT_DEBUGDATA, &dialog);
    auto code = curl_easy_perform(curl);
    if (code == CURLE_OK) return {};
    if (code == CURLE_USE_SSL_FAILED) dialog.refusal += " Set starttls=false to send in plain text";
    return fail(fault::backend_failed,
                "Cannot send the mail: " + std::string{problem[0] != 0 ? problem : curl_easy_strerror(code)} +
                    dialog.refusal);
  }

  const config_map config_;
  std::atomic<bool> stopped_ = false;
};

} // namespace

} // namespace troupe

extern "C" troupe::sink_writer* troupe_make_mail_sink(const troupe::config_map& config) {
  return new troupe::mail_sink{config};
}
