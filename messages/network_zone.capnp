@0xa178a578961b1bce;
# DNS zones and their custom records.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("troupe::schema");
using Lang = import "languages.capnp";
$Lang.goPackage("network_zone");
$Lang.goImport("troupe/schema/network_zone");
$Lang.javaPackage("troupe.schema");
$Lang.javaClass("NetworkZoneSchema");
using Json = import "json.capnp";

struct NetworkZone { name @0 :Text; description @1 :Text; config @2 :List(Json.KeyValue) $Json.map; }
struct NetworkZonePut { description @0 :Text; config @1 :List(Json.KeyValue) $Json.map; }

struct NetworkZoneRecordEntry { type @0 :Text; ttl @1 :UInt64 $Json.omitEmpty; value @2 :Text; }
struct NetworkZoneRecord {
  name        @0 :Text;
  description @1 :Text;
  entries     @2 :List(NetworkZoneRecordEntry);
  config      @3 :List(Json.KeyValue) $Json.map;
}
struct NetworkZoneRecordPut {
  description @0 :Text;
  entries     @1 :List(NetworkZoneRecordEntry);
  config      @2 :List(Json.KeyValue) $Json.map;
}
