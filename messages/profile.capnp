@0xfd2f446e249ccc18;
# Profiles and projects.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("troupe::schema");
using Lang = import "languages.capnp";
$Lang.goPackage("profile");
$Lang.goImport("troupe/schema/profile");
$Lang.javaPackage("troupe.schema");
$Lang.javaClass("ProfileSchema");
using Json = import "json.capnp";

struct ProfileSpec {
  name        @0 :Text;
  description @1 :Text;
  config      @2 :List(Json.KeyValue) $Json.map;
  devices     @3 :List(Json.Device) $Json.map;
  project     @4 :Text $Json.hidden;
}
struct ProfilePut { config @0 :List(Json.KeyValue) $Json.map; description @1 :Text; devices @2 :List(Json.Device) $Json.map; }
struct ProfilesPost { config @0 :List(Json.KeyValue) $Json.map; description @1 :Text; devices @2 :List(Json.Device) $Json.map; name @3 :Text; }

struct ProjectPut { config @0 :List(Json.KeyValue) $Json.map; description @1 :Text; }
struct ProjectsPost {
  config @0 :List(Json.KeyValue) $Json.map; description @1 :Text; name @2 :Text;
  storage @3 :Text $Json.omitEmpty; network @4 :Text $Json.omitEmpty;   # for the devices of its default profile
}
struct ProjectSpec {
  name        @0 :Text;
  description @1 :Text;
  config      @2 :List(Json.KeyValue) $Json.map;
}

struct ProjectTotals {
  # What the instances of a project have used in one month.
  month            @0 :Text;     # "2026-01", in UTC
  cpuMilliseconds  @1 :UInt64;
  memoryMibSeconds @2 :UInt64;
  networkReceived  @3 :UInt64;   # bytes, as are the following
  networkSent      @4 :UInt64;
  diskRead         @5 :UInt64;
  diskWritten      @6 :UInt64;
}
