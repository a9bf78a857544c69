#include "backends/storage/cephobject/s3_request.hpp"

#include "backends/web/web_transfer.hpp"
#include "messages/try.hpp"
#include "runtime/base/encoding.hpp"
#include "runtime/base/sha256.hpp"

namespace troupe {
namespace {

constexpr const char* s3_region = "us-east-1"; // radosgw accepts any

std::string error_code_in(std::string_view xml) {
  constexpr std::string_view open = "<Code>";
  auto at = xml.find(open);
  if (at == xml.npos) return {};
  xml.remove_prefix(at + open.size());
  return std::string{xml.substr(0, std::min<size_t>(xml.find('<'), 100))};
}

} // namespace

std::vector<std::string> s3_signature(const s3_request& request, std::time_t now) {
  std::tm parts{};
  char text[20];
  std::string moment{text, std::strftime(text, sizeof text, "%Y%m%dT%H%M%SZ", gmtime_r(&now, &parts))};
  auto rest = request.url.substr(request.url.find("://") + 3);
  auto host = rest.substr(0, rest.find('/')), path = rest.substr(host.size());
  auto day = moment.substr(0, 8), scope = day + '/' + s3_region + "/s3/aws4_request", no_body = sha256_hex("");
  std::string names = "host;x-amz-content-sha256;x-amz-date";
  auto canonical = request.method + '\n' + path + "\n\nhost:" + host + "\nx-amz-content-sha256:" + no_body +
                   "\nx-amz-date:" + moment + "\n\n" + names + '\n' + no_body;
  auto key = "AWS4" + request.secret_key;
  for (const auto* part : {day.c_str(), s3_region, "s3", "aws4_request"}) key = hmac_sha256(key, part);
  auto signature = hmac_sha256(key, "AWS4-HMAC-SHA256\n" + moment + '\n' + scope + '\n' + sha256_hex(canonical));
  return {"Host: " + host, "X-Amz-Content-Sha256: " + no_body, "X-Amz-Date: " + moment,
          "Authorization: AWS4-HMAC-SHA256 Credential=" + request.access_key + '/' + scope +
              ", SignedHeaders=" + names + ", Signature=" + to_hex(signature)};
}

outcome<s3_answer> send_to_s3(const s3_request& request) {
  web_transfer what{.method = request.method,
                    .url = request.url,
                    .by = {.direct = true, .certificate = request.certificate},
                    .plain_http = true,
                    .any_status = true,
                    .bytes_max = 1 << 20};
  if (!request.access_key.empty()) what.headers = s3_signature(request, std::time(nullptr));
  std::string body;
  auto take = [&](std::string_view bytes) {
    body += bytes;
    return outcome<void>{};
  };
  auto reply = TRY(transfer_web(what, {.take = take}, cancel_token{}));
  return s3_answer{reply.status, error_code_in(body)};
}

} // namespace troupe
