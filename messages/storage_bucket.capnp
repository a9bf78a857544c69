@0xd3f1b7a94c62e085;
# S3 buckets and their keys.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("troupe::schema");
using Lang = import "languages.capnp";
$Lang.goPackage("storage_bucket");
$Lang.goImport("troupe/schema/storage_bucket");
$Lang.javaPackage("troupe.schema");
$Lang.javaClass("StorageBucketSchema");
using Json = import "json.capnp";

struct StorageBucket {
  name        @0 :Text;
  description @1 :Text;
  config      @2 :List(Json.KeyValue) $Json.map;
  pool        @3 :Text $Json.hidden;
  storedName  @4 :Text $Json.hidden;   # in the object store: with the prefix that its pool had when it was created
  uuid        @5 :Text $Json.hidden;
}
struct StorageBucketsPost { name @0 :Text; description @1 :Text; config @2 :List(Json.KeyValue) $Json.map; }
struct StorageBucketPut { description @0 :Text; config @1 :List(Json.KeyValue) $Json.map; }

struct StorageBucketKey {
  name        @0 :Text;
  description @1 :Text;
  role        @2 :Text;   # admin or read-only
  accessKey   @3 :Text $Json.name("access-key");
  secretKey   @4 :Text $Json.name("secret-key");
}
struct StorageBucketKeyPut {
  description @0 :Text;
  role        @1 :Text;
  accessKey   @2 :Text $Json.name("access-key");   # these two are generated if they are empty
  secretKey   @3 :Text $Json.name("secret-key");
}
