@0xd1c6f0a45b93e872;
# The messages that actors exchange within one daemon. They are never stored or sent to a client, so they may change
# freely. Each has a C++ type that names its reply, and the descriptors that travel beside it: see
# actors/messaging/command.hpp.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("troupe::mail");
using Lang = import "languages.capnp";
$Lang.goPackage("mailbox");
$Lang.goImport("troupe/schema/mailbox");
$Lang.javaPackage("troupe.schema");
$Lang.javaClass("MailboxSchema");
using Json = import "json.capnp";
using Error = import "error.capnp".Error;
using VolumePut = import "storage.capnp".VolumePut;

# ---- resources

struct ChangeResource {
  enum Verb { create @0; update @1; patch @2; rename @3; remove @4; }
  type     @0 :Text;          # of messages/resource_kinds.cpp
  verb     @1 :Verb;
  names    @2 :List(Text);    # of its ancestors and, unless it is created, its own
  newName  @3 :Text;
  etag     @4 :Text;
  body     @5 :AnyPointer;    # the kind's Post or Put
  given    @6 :List(Text);    # patch: the JSON names of the fields that count; null: those that are set
  ofMember @7 :Bool;          # the request names this cluster member, and includes its own keys
  recovers @8 :Bool;          # create: what is left of it on the host is adopted
}

# ---- the store

struct Batch {
  conditions @0 :List(Record);
  writes     @1 :List(Record);
  events     @2 :List(Data);
  renames    @3 :List(Renaming);
  struct Record { table @0 :UInt8; key @1 :Text; value @2 :Data; }   # value null: absent, or to be deleted
  struct Renaming { table @0 :UInt8; from @1 :Text; to @2 :Text; }
}

# ---- operations

struct Step { kind @0 :Text; args @1 :List(Json.KeyValue) $Json.map; }
struct BeginSaga {
  kind        @0 :Text;
  description @1 :Text;
  resources   @2 :List(Json.StringList) $Json.map;
  entity      @3 :Text;
  metadata    @4 :Text;
  mayCancel   @5 :Bool;
  before      @6 :List(Step);
  commit      @7 :Batch;
  after       @8 :List(Step);
  atRestart   @9 :List(Text);
}
struct RunStep { operation @0 :Text; step @1 :Step; }
struct UndoStep { operation @0 :Text; step @1 :Step; recovered @2 :Bool; }   # recovered: an earlier daemon ran it
struct InterruptStep { operation @0 :Text; step @1 :Step; }
struct StepDone { more @0 :Batch; metadata @1 :List(Json.KeyValue) $Json.map; }
struct OperationProgress { id @0 :Text; key @1 :Text; text @2 :Text; unit @3 :Text; done @4 :UInt64; total @5 :UInt64; }
struct FinishOperation { id @0 :Text; succeeded @1 :Bool; error @2 :Error; metadata @3 :List(Json.KeyValue) $Json.map; }
struct JobSteps { id @0 :Text; steps @1 :List(import "operation.capnp".Step); }
struct AwaitOperation { id @0 :Text; }
struct FindOperation { id @0 :Text; }
struct CancelOperation { id @0 :Text; }
struct OperationEnded { id @0 :Text; succeeded @1 :Bool; error @2 :Text; }

# The arguments of steps. They are journaled under their JSON names, so these names never change.

struct SinkStep { sink @0 :Text; }
struct ApplyStep { number @0 :Text; action @1 :Text; url @2 :Text; }
struct ReplacedStep { project @0 :Text; name @1 :Text; by @2 :Text; }   # an instance, and the volume that has replaced its own
struct FilesStep { key @0 :Text; from @1 :Text; to @2 :Text; }   # a server key, with its old and its new value
struct NetworkStep { network @0 :Text; type @1 :Text = "bridge"; project @2 :Text = "default"; }
struct EvictStep { pool @0 :Text; holder @1 :Text; }   # of a lost member
# The key of a bucket's record, and its bucket_id.
struct BucketStep { pool @0 :Text; record @1 :Text; name @2 :Text; uuid @3 :Text; }
struct NetworkRefreshStep { table @0 :Text; key @1 :Text; }   # the record that has changed
struct OvnStep { networks @0 :Text; }   # PROJECT/NAME, separated by commas

# ---- instances

struct DeleteInstance {}
struct DepartInstance { to @0 :UInt32; }
struct PruneSnapshots {}
enum Edit { rename @0; remove @1; update @2; }
struct ChangeSnapshot { verb @0 :Edit; name @1 :Text; newName @2 :Text; etag @3 :Text; expiresAt @4 :Int64; diskVolumesMode @5 :Text; }
struct ChangeBackup { verb @0 :Edit; name @1 :Text; newName @2 :Text; }
struct ChangeVolumeNotes { put @0 :VolumePut; pool @1 :Text; type @2 :Text; snapshot @3 :Text; etag @4 :Text; patch @5 :Bool; }
struct RunCommand { console @0 :Bool; }
struct LocateRoot { write @0 :Bool; }
struct HostChanged {}
struct LxcfsChanged {}
struct VmEvent { key @0 :Text; what @1 :Text; detail @2 :Text; }
struct GuestReady { ready @0 :Bool; }
struct OpenGuestApi { project @0 :Text; name @1 :Text; id @2 :UInt64; }
struct GuestApiOpened { directory @0 :Text; }
struct CloseGuestApi { id @0 :UInt64; }
struct ClaimUse {
  instance @0 :Text;
  by       @1 :Text;
  totals   @2 :List(UInt64);   # the counts of project_use, in order
  pools    @3 :List(Pool);
  struct Pool { name @0 :Text; bytes @1 :UInt64; }
}
struct ReleaseUse { instance @0 :Text; }

# ---- networks

struct Network {
  type @0 :Text; name @1 :Text; config @2 :List(Json.KeyValue) $Json.map; directory @3 :Text; project @4 :Text;
  member @5 :UInt32;
}
struct ApplyNetwork { wanted @0 :Network; }   # null: as its record says
struct RemoveNetwork { network @0 :Network; }
struct Host { key @0 :Text; hwaddr @1 :Text; hostname @2 :Text; ipv4 @3 :Text; ipv6 @4 :Text; }
struct AttachNic {
  network @0 :Text; host @1 :Host; allocateIpv4 @2 :Bool; allocateIpv6 @3 :Bool; project @4 :Text;
  hostName @5 :Text;
  options  @6 :List(Json.KeyValue) $Json.map;   # of the device
  nic      @7 :Text;   # PROJECT/INSTANCE/DEVICE
}
struct DetachNic { project @0 :Text; network @1 :Text; key @2 :Text; nic @3 :Text; }
struct HostAddresses { ipv4 @0 :Text; ipv6 @1 :Text; }
struct ForgetHost { key @0 :Text; }

# ---- storage pools

struct OpenPool {}
struct AcquireVolume { pool @0 :Text; kind @1 :Text; name @2 :Text; }
struct AcquireDriver { pool @0 :Text; }

# A reply whose content is beside it: a mounted volume, a storage driver or the descriptors of a command.
struct Handle {}
