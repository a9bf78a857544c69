#include "backends/storage/cephobject/s3_request.hpp"
#include "tests/support/catch.hpp"

using namespace troupe;

// botocore computes the same signature for this request.
TEST_CASE("an S3 request is signed with version 4", "[storage]") {
  auto headers = s3_signature({"PUT", "http://gateway:7480/base/photos", "ACCESS", "secret/key"}, 1'700'000'000);
  REQUIRE(headers.size() == 4);
  CHECK(headers[0] == "Host: gateway:7480");
  CHECK(headers[2] == "X-Amz-Date: 20231114T221320Z");
  CHECK(headers[3] == "Authorization: AWS4-HMAC-SHA256 Credential=ACCESS/20231114/us-east-1/s3/aws4_request, "
                      "SignedHeaders=host;x-amz-content-sha256;x-amz-date, "
                      "Signature=42feeeee51902f1959f1ccae7382927c6ae37fe3e099387a33226aede10d9ed0");
}
