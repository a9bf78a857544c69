@0xabb57e4cb9ea050a;
# Application containers.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("troupe::schema");
using Lang = import "languages.capnp";
$Lang.goPackage("application");
$Lang.goImport("troupe/schema/application");
$Lang.javaPackage("troupe.schema");
$Lang.javaClass("ApplicationSchema");
using Json = import "json.capnp";
using InstanceSource = import "instance.capnp".InstanceSource;

struct UpdateApplication {
  source  @0 :InstanceSource;   # of type image; absent: the tag or alias that the instance came from
  timeout @1 :UInt32;           # seconds until it must be healthy, or that it must run if it has no probe; 0: the default
}

struct InstanceOutput {
  data    @0 :Data;
  cursor  @1 :Text;   # of what follows
  skipped @2 :Bool;   # output before `data` was rotated away
}

struct ApplicationLaunch {
  # From the daemon to troupe-launch, the first process of an application container.
  command     @0 :List(Text);
  environment @1 :List(Json.KeyValue);
  user        @2 :Text;         # USER[:GROUP]
  groups      @3 :Text;         # separated by commas
  cwd         @4 :Text;
  hasInput    @5 :Bool;
  hasInit     @6 :Bool;
  volumes     @7 :List(Text);   # the mount points that get the image's files if they are empty
  hostname    @8 :Text;
  dhcpNics    @9 :List(Text);   # the first has the default route
  otherNics   @10 :List(Text);
  nameservers @11 :List(Text);  # these two replace those of DHCP
  search      @12 :List(Text);
  hosts       @13 :List(Text);  # NAME=ADDRESS
}
