#pragma once

#include "messages/error.hpp"

#include <ctime>
#include <string>
#include <vector>

namespace troupe {

/// A request without a body to an S3 server.
struct s3_request {
  std::string method, url; // without a query
  std::string access_key, secret_key;
  std::string certificate = {}; // the server's; empty: the host's authorities verify it
};

/// The headers of AWS Signature Version 4.
std::vector<std::string> s3_signature(const s3_request& request, std::time_t now);

struct s3_answer {
  int status = 0;
  std::string code; // of an error, such as BucketAlreadyExists
};
/// Blocks. A request without an access key is anonymous.
outcome<s3_answer> send_to_s3(const s3_request& request);

} // namespace troupe
