@0xe74b74f952afeb5d;
# The arguments of the steps that move a running VM to another pool.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("troupe::mail");
using Lang = import "languages.capnp";
$Lang.goPackage("pool_change");
$Lang.goImport("troupe/schema/pool_change");
$Lang.javaPackage("troupe.schema");
$Lang.javaClass("PoolChangeSchema");

struct PoolChangeStep {
  project @0 :Text;
  name    @1 :Text;
  pool    @2 :Text;   # that it moves to
  process @3 :Text;   # its QEMU; one that is started later has the right volume anyway
  wakes   @4 :Text;   # "true": it was not frozen
}
