@0xe1ac0c5d0a5f3b27;
# What a virtual machine's agent does before anybody else inside looks: the file `preparation` on the config drive.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("troupe::schema");
using Lang = import "languages.capnp";
$Lang.goPackage("preparation");
$Lang.goImport("troupe/schema/preparation");
$Lang.javaPackage("troupe.schema");
$Lang.javaClass("PreparationSchema");

struct Preparation {
  id    @0 :Text;            # of this boot
  files @1 :List(File);      # rendered templates of the image
  cards @2 :List(Card);      # names and MTUs, with agent.nic_config

  struct File {
    path       @0 :Text;     # absolute
    content    @1 :Data;
    createOnly @2 :Bool;     # what is there stays
    once       @3 :Bool;     # not again when the machine resets itself
  }
  struct Card { hwaddr @0 :Text; name @1 :Text; mtu @2 :UInt32; }
}
