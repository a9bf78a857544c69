@0xc7a94e1b6d03f582;
# The ID of a resource; see docs/reference/ids.md.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("troupe::schema");
using Lang = import "languages.capnp";
$Lang.goPackage("resource_id");
$Lang.goImport("troupe/schema/resource_id");
$Lang.javaPackage("troupe.schema");
$Lang.javaClass("ResourceIdSchema");
using Json = import "json.capnp";

struct ResourceId {
  id      @0 :Text;
  version @1 :UInt64;
  type    @2 :Text;
  project @3 :Text;
  name    @4 :Text;
  url     @5 :Text;
}
