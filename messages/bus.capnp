@0xc38311adcbf4eae2;
# The message bus: Cap'n Proto RPC on DIR/bus.socket. The bootstrap capability is `Bus`; see docs/reference/bus.md.
#
# - A handle names a thing, it does not lock it: `instances.get("c1")` succeeds for a name that nobody has, calls on it
#   answer not_found.
# - Long work answers with an `Operation` at once. The other capability of such an answer stands for the thing once
#   the operation has succeeded: calls on it wait for that, and fail with the operation's error.
# - Errors are exceptions whose text is "CODE: sentence", CODE as in messages/error.hpp.
# - Where a method's parameters are a struct of another file, that struct is the very message the actor receives.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("troupe::bus");
using Lang = import "languages.capnp";
$Lang.goPackage("bus");
$Lang.goImport("troupe/schema/bus");
$Lang.javaPackage("troupe.schema");
$Lang.javaClass("BusSchema");
using Json = import "json.capnp";
using Node = import "/capnp/schema.capnp".Node;
using Acl = import "network_acl.capnp";
using Act = import "actors.capnp";
using App = import "apply.capnp";
using Application = import "application.capnp";
using Bak = import "backup.capnp";
using Bkt = import "storage_bucket.capnp";
using Cert = import "certificate.capnp";
using Cld = import "cloud.capnp";
using Clu = import "cluster.capnp";
using Event = import "event.capnp".Event;
using Fwd = import "network_forward.capnp";
using Id = import "identity.capnp";
using Img = import "image.capnp";
using Inst = import "instance.capnp";
using Job = import "job.capnp";
using Net = import "network.capnp";
using NetStatus = import "network_status.capnp";
using Ovn = import "network_ovn.capnp";
using Ovw = import "overview.capnp";
using Op = import "operation.capnp";
using Plc = import "placement.capnp";
using Prof = import "profile.capnp";
using ResourceId = import "resource_id.capnp".ResourceId;
using Sinks = import "sink.capnp";
using Srv = import "server.capnp";
using Stor = import "storage.capnp";
using Trash = import "trash.capnp";
using VolSnap = import "volume_snapshot.capnp";
using Warn = import "warning.capnp";
using Zone = import "network_zone.capnp";

annotation reads @0xd3a7c01be5f64921 (method) :Void;    # changes nothing: a read-only handle may call it
annotation implied @0xe94b80d12c7fa635 (method) :Void;  # of a handle that an allowed call gave out: no rule judges it again
annotation resource @0xb7e2a95c03d4f168 (interface) :Text;
# The resource kind whose standard methods it has: list, get and create, or view, update, rename and delete.

# ---- every handle

interface Handle(Same) {
  restrict @0 Rules -> (handle :Same, revoker :Revoker) $implied;
  # The same thing, weaker. What is reached through the new handle is under the same rules, and rules only add up.
  offers @1 () -> (methods :List(Text)) $implied;
  # "Instance.start", ...: what the caller may call of this very thing now, by his rights and the handle's rules.
  identify @2 () -> ResourceId $reads;
  bind @3 Binding -> (handle :Same) $implied;
  # The same thing. The binding holds for all calls through the new handle.
}
struct Binding {
  id      @0 :Text;     # calls fail with `precondition` unless this handle's resource has this ID
  version @1 :UInt64;   # and this version; 0: any
  plan    @2 :Text;     # and unless the consequences of a change have this digest
  dryRun  @3 :Bool;     # a change is only planned, and its operation answers nothing but `plan`
  toTrash @4 :Bool;     # what is deleted or overwritten goes to the trash
  key     @5 :Text;     # idempotency key: the same call again gets the first one's operation, and changes nothing
  traceparent @6 :Text; # of W3C Trace Context: the operations become spans of that trace
}
struct Rules {
  readOnly  @0 :Bool;
  verbs     @1 :List(Text);   # "Instance.start", "Instances.*"; empty: all
  expiresAt @2 :Int64;        # ns since the epoch, 0: never
}
interface Revoker {
  revoke @0 () $implied;
  # Kills the handle and everything that came from it, running commands and streams included. Safe to repeat.
  # Dropping a revoker revokes nothing.
}

interface ByteStream {
  # Flow-controlled: the writer waits when the reader does not keep up.
  write @0 (bytes :Data) -> stream $implied;
  end   @1 () $implied;       # no more bytes; answered when the receiver has dealt with all of them
}

struct Page {
  after @0 :Text;             # the last key already seen, empty: from the start
  limit @1 :UInt32;           # at most so many, 0: 1,000 (which is also the most)
  filter @2 :Text;            # as in REST: "status eq Running and config.user.x ne 1"; empty: all
}
struct Guard {
  etag  @0 :Text;             # only if the thing still has this etag; empty: in any case
  patch @1 :Bool;             # true: only what is given, false: replace everything
}

# ---- the tree

interface Bus extends(Handle(Bus)) {
  server       @0 () -> (server :Srv.Server, etag :Text) $reads;
  updateServer @1 (config :List(Json.KeyValue), guard :Guard) -> (operation :Operation);
  resources    @2 () -> (json :Text) $reads;
  projects     @3 Page -> (items :List(ProjectView), next :Text) $reads;
  project      @4 (name :Text = "default") -> (project :Project) $reads;
  describe     @5 () -> (interfaces :List(InterfaceView), nodes :List(Node)) $reads;
  sessions     @6 () -> (items :List(SessionView)) $reads;
  createProject @8 Prof.ProjectsPost -> (project :Project, operation :Operation);
  allInstances @7 Page -> (items :List(InstanceView), next :Text) $reads;   # of all projects; `after` is "PROJECT/NAME"
  auth         @9 () -> (auth :Auth) $reads;
  warnings     @10 Page -> (items :List(Warn.Warning), next :Text) $reads;
  warning      @11 (id :Text) -> (warning :Warning) $reads;
  metrics      @12 (project :Text) -> (text :Text) $reads;   # as OpenMetrics; empty: of all projects, and the daemon's own
  sinks        @13 () -> (items :List(SinkView)) $reads;
  sink         @14 (name :Text) -> (sink :Sink) $reads;
  createSink   @15 Sinks.SinksPost -> (sink :Sink, operation :Operation);
  cluster      @16 () -> (cluster :Cluster) $reads;
  on           @17 (target :Text) -> (bus :Bus) $reads;
  # The same, and all that is reached through it is asked of that member or @GROUP, as with --target. Empty: of any.
  actors       @18 () -> (items :List(Act.Actor)) $reads;   # the supervision tree, parents first
  trace        @19 (resource :Text) -> (trace :Trace) $reads;   # "instance/default/c1"; empty: all messages
  diagnoseNetworks @20 (network :Text) -> (findings :List(NetStatus.NetworkFinding)) $reads;   # of this host; empty: all
  cloud        @21 () -> (cloud :Cloud) $reads;
  backupJobs   @22 () -> (jobs :BackupJobs) $reads;
  replicationJobs @23 () -> (jobs :ReplicationJobs) $reads;
  overview     @24 () -> Ovw.Overview $reads;
  usage        @25 (range :Text, pool :Text) -> Ovw.UsageHistory $reads;   # of this host, or of one of its pools
  # These can reach any project, so the handle of one project does not have them. `project` is that of the operation,
  # and of the entries that name none. `event` is a cursor or a number.
  apply        @26 (request :App.ApplyPost, project :Text = "default") -> (operation :Operation);
  planApply    @27 (request :App.ApplyPost, project :Text = "default") -> App.ChangePlan;
  exportDocument @28 (project :Text = "default", allProjects :Bool, targets :Bool) -> (json :Text) $reads;
  revert       @29 (event :Text, force :Bool, project :Text = "default") -> (operation :Operation);
  planRevert   @30 (event :Text, force :Bool, project :Text = "default") -> App.ChangePlan;
  documents    @31 (project :Text = "default") -> (items :List(App.Document)) $reads;
  document     @32 (name :Text, project :Text = "default") -> App.Document $reads;
  releaseDocument @33 (name :Text, resources :List(Text), project :Text = "default") -> (operation :Operation);
  revertDocument @34 (name :Text, force :Bool, project :Text = "default") -> (operation :Operation);
  trash        @35 (project :Text = "default", allProjects :Bool) -> (items :List(Trash.TrashEntry)) $reads;
  trashEntry   @36 (id :Text) -> (entry :TrashEntry) $reads;
  ids          @37 (project :Text = "default", allProjects :Bool) -> (items :List(ResourceId)) $reads;
  locate       @38 (id :Text) -> ResourceId $reads;
  eraseFromHistory @39 App.HistoryErasePost -> App.HistoryErasure;
  events       @40 () -> (events :EventStream) $reads;   # of all projects that the caller may follow
  login        @41 (token :Text) -> (bus :Bus) $implied;
  # The first call of a TLS client that has a bearer token instead of a certificate.
  eventTypes   @42 () -> (items :List(import "event.capnp".EventType)) $reads;
  configurationKeys @43 () -> (json :Text) $reads;
  resourceKinds @44 () -> (json :Text) $reads;
  listAll      @45 (collection :Text, filter :Text) -> (json :Text) $reads;
  # A list of all projects, as REST has it. `collection`: "images", "profiles", "storage-volumes", "operations", ...
  figures      @46 (instances :List(Text)) -> (json :Text) $reads;   # the states of these, each as "PROJECT/NAME"
}
interface TrashEntry extends(Handle(TrashEntry)) {
  view    @0 () -> Trash.TrashEntry $reads;
  restore @1 Trash.TrashRestorePost -> (operation :Operation);
  delete  @2 () -> (operation :Operation);
}
interface Trace {
  # Dropping it ends the trace.
  next @0 () -> (messages :List(Act.TracedMessage)) $implied;   # waits until there is one; one call at a time
}
struct SessionView {
  # One connection to the bus.
  user       @0 :Text;
  handles    @1 :UInt32;
  atWork     @2 :UInt32;      # calls that were read and are not answered; none that wait for an end or for the client
  mostAtWork @3 :UInt32;      # since it began
  address    @4 :Text;        # IP:PORT; empty: the unix socket
}
struct InterfaceView {
  name    @0 :Text;
  id      @1 :UInt64;
  methods @2 :List(Method);
  struct Method { name @0 :Text; ordinal @1 :UInt16; reads @2 :Bool; params @3 :Text; results @4 :Text; served @5 :Bool; } 
}

interface Warning extends(Handle(Warning)) {
  view   @0 () -> Warn.Warning $reads;
  update @1 Warn.WarningPut -> ();   # the status: new or acknowledged
  delete @2 ();
}

struct JobView { spec @0 :Job.JobSpec; etag @1 :Text; }
interface BackupJobs extends(Handle(BackupJobs)) $resource("backup_job") {
  list   @0 Page -> (items :List(JobView), next :Text) $reads;
  get    @1 (name :Text) -> (job :BackupJob) $reads;
  create @2 Job.JobsPost -> (job :BackupJob, operation :Operation);
}
interface BackupJob extends(Handle(BackupJob)) $resource("backup_job") {
  view         @0 () -> JobView $reads;
  update       @1 (body :Job.JobPut, guard :Guard) -> (operation :Operation);
  delete       @2 () -> (operation :Operation);
  state        @3 () -> (items :List(Job.JobState)) $reads;   # of each cluster member
  start        @4 Job.JobStatePost -> (operation :Operation);
  backups      @5 () -> (items :List(Job.StoredBackup)) $reads;   # all in its repository, oldest first
  restore      @6 (backup :Text, as :Job.StoredBackupPost) -> (operation :Operation);
  deleteBackup @7 (backup :Text) -> (operation :Operation);
  readFile     @8 (backup :Text, path :Text, to :ByteStream) -> (directory :Bool) $reads;   # a directory comes as a tar archive
  listFiles    @9 (backup :Text, path :Text) -> (items :List(Job.StoredFile)) $reads;
  updateBackup @10 (backup :Text, body :Job.StoredBackupPut) -> (operation :Operation);
}
interface ReplicationJobs extends(Handle(ReplicationJobs)) $resource("replication_job") {
  list   @0 Page -> (items :List(JobView), next :Text) $reads;
  get    @1 (name :Text) -> (job :ReplicationJob) $reads;
  create @2 Job.JobsPost -> (job :ReplicationJob, operation :Operation);
  report @3 Job.ReplicaReport -> ();
}
interface ReplicationJob extends(Handle(ReplicationJob)) $resource("replication_job") {
  view   @0 () -> JobView $reads;
  update @1 (body :Job.JobPut, guard :Guard) -> (operation :Operation);
  delete @2 () -> (operation :Operation);
  state  @3 () -> (items :List(Job.JobState)) $reads;
  start  @4 Job.JobStatePost -> (operation :Operation);
}

struct SinkView {
  spec    @0 :Sinks.SinkSpec;
  secrets @1 :List(Text);     # their names: what they are is never shown
  etag    @2 :Text;
}
interface Sink extends(Handle(Sink)) $resource("sink") {
  # Where the server sends its events by itself.
  view        @0 () -> SinkView $reads;
  state       @1 () -> (status :Sinks.SinkStatus, cursor :Text, lag :UInt64, deadLetters :UInt64) $reads;
  update      @2 (body :Sinks.SinkPut, guard :Guard) -> (operation :Operation);
  delete      @3 () -> (operation :Operation);
  deadLetters @4 () -> (items :List(Sinks.DeadLetter)) $reads;   # events that the receiver refused every time
  deleteDeadLetters @5 () -> (operation :Operation);
  resendDeadLetters @6 () -> (operation :Operation);   # those that the receiver takes are deleted
  test        @7 () -> (operation :Operation);         # sends one message, and fails unless the receiver takes it
}

struct ProjectView { spec @0 :Prof.ProjectSpec; etag @1 :Text; usedBy @2 :List(Text); }
struct LimitState { name @0 :Text; limit @1 :Int64 = -1; usage @2 :UInt64; }   # limit: -1 is none
struct NetworkAllocation { addresses @0 :Text; usedBy @1 :Text; type @2 :Text; hwaddr @3 :Text; network @4 :Text; nat @5 :Bool; }
struct CatalogImage {
  aliases      @0 :List(Text);
  fingerprint  @1 :Text;
  type         @2 :Text;
  architecture @3 :Text;
  size         @4 :Int64;
  createdAt    @5 :Int64 $Json.time;
  properties   @6 :List(Json.KeyValue) $Json.map;
}
interface Project extends(Handle(Project)) $resource("project") {
  view       @0 () -> ProjectView $reads;
  instances  @1 () -> (instances :Instances) $reads;
  images     @2 () -> (images :Images) $reads;
  profiles   @3 () -> (profiles :Profiles) $reads;
  networks   @4 () -> (networks :Networks) $reads;
  pools      @5 () -> (pools :Pools) $reads;
  operations @6 () -> (operations :Operations) $reads;
  events     @7 () -> (events :EventStream) $reads;
  update     @8 (body :Prof.ProjectPut, guard :Guard) -> (operation :Operation);
  rename     @9 Net.Rename -> (project :Project, operation :Operation);
  delete     @10 () -> (operation :Operation);
  state      @11 () -> (limits :List(LimitState), shares :List(LimitState), totals :List(Prof.ProjectTotals)) $reads;
  on         @12 (target :Text) -> (project :Project) $reads;   # as Bus.on
  networkAcls        @13 () -> (acls :NetworkAcls) $reads;
  networkAddressSets @14 () -> (addressSets :NetworkAddressSets) $reads;
  networkZones       @15 () -> (zones :NetworkZones) $reads;
  placementGroups    @16 () -> (groups :PlacementGroups) $reads;
  backupStatus       @17 (volumes :Bool) -> (items :List(Ovw.BackupStatus)) $reads;
  networkAllocations @18 () -> (items :List(NetworkAllocation)) $reads;
  imageCatalog       @19 (server :Text, protocol :Text, certificate :Text) -> (items :List(CatalogImage)) $reads;
  forceDelete        @20 (tenant :Bool) -> (operation :Operation);   # with its contents; `tenant`: and its clients
  backupJob          @21 (name :Text) -> (job :BackupJob) $reads;    # for the backups of this project
}

# ---- clusters

struct MemberView { spec @0 :Clu.ClusterMember; etag @1 :Text; }
struct MemberGroupView { spec @0 :Clu.ClusterGroup; etag @1 :Text; }
interface Cluster extends(Handle(Cluster)) {
  view        @0 () -> Clu.Cluster $reads;
  enter       @1 Clu.ClusterPut -> (operation :Operation);   # this server founds one, or with a token joins one
  invite      @2 (name :Text) -> (token :Text, operation :Operation);   # cancelling the operation revokes the token
  members     @3 () -> (items :List(MemberView)) $reads;
  member      @4 (name :Text) -> (member :Member) $reads;
  groups      @5 () -> (items :List(MemberGroupView)) $reads;
  group       @6 (name :Text) -> (group :MemberGroup) $reads;
  createGroup @7 Clu.ClusterGroup -> (group :MemberGroup);
  updateCertificate @8 Clu.ClusterCertificatePut -> ();
  health      @9 () -> Clu.ClusterHealth $reads;
  setAddresses @10 Clu.ClusterAddresses -> ();               # tells this member where the members are now
  backup     @11 () -> (backup :Data) $reads;                # contains the cluster's private key
  restore    @12 (backup :Data, dryRun :Bool) -> (operation :Operation);
  planRebalance @13 Plc.RebalancePost -> Plc.RebalancePlan $reads;
  rebalance  @14 Plc.RebalancePost -> (operation :Operation);
  whatIf     @15 Cld.LossQuery -> Cld.LossForecast $reads;
}
interface Member extends(Handle(Member)) {
  view     @0 () -> MemberView $reads;
  state    @1 () -> (json :Text) $reads;      # load, memory, room in its pools
  update   @2 (body :Clu.ClusterMemberPut, guard :Guard);
  rename   @3 Net.Rename -> (member :Member);
  remove   @4 (force :Bool);                  # answered when it is no member any more
  evacuate @5 (mode :Text) -> (operation :Operation);   # a value of cluster.evacuate for all; empty: each one's own
  restore  @6 (mode :Text) -> (operation :Operation);   # "skip": the instances stay where they are
  failover @7 () -> (operation :Operation);   # the member is switched off: others take over its instances on shared pools
}
interface Cloud extends(Handle(Cloud)) {
  view      @0 () -> Cld.Cloud $reads;
  inventory @1 (disks :List(Text)) -> Cld.CloudInventory $reads;   # of this server; `disks`: further block devices
  plan      @2 Cld.CloudPost -> Cld.CloudPlan;
  change    @3 Cld.CloudPost -> (operation :Operation);
}
interface MemberGroup extends(Handle(MemberGroup)) {
  view   @0 () -> MemberGroupView $reads;
  update @1 (body :Clu.ClusterGroup, guard :Guard);
  rename @2 Net.Rename -> (group :MemberGroup);
  delete @3 ();
}

# ---- who may do what

interface Auth extends(Handle(Auth)) {
  identities     @0 () -> (identities :Identities) $reads;
  groups         @1 () -> (groups :Groups) $reads;
  providerGroups @2 () -> (providerGroups :ProviderGroups) $reads;
  permissions    @3 (entityType :Text, project :Text, page :Page) -> (items :List(PermissionView), next :Text) $reads;
  # What can be given, on all that is there; empty: of all types and projects. `after` is the number of those before.
  certificates   @4 () -> (certificates :Certificates) $reads;
}
struct PermissionView { spec @0 :Id.Permission; groups @1 :List(Text); }   # groups: that give it

struct IdentityView { spec @0 :Id.Identity; etag @1 :Text; }
interface Identities extends(Handle(Identities)) {
  list    @0 Page -> (items :List(IdentityView), next :Text) $reads;   # `after` is "METHOD/ID"
  get     @1 (method :Text, id :Text) -> (identity :Identity) $reads;  # tls or oidc; or its name
  current @2 () -> (identity :Id.Identity, effectiveGroups :List(Text), effectivePermissions :List(Id.Permission),
                    fineGrained :Bool) $reads;
  create  @3 (name :Text, certificate :Text, groups :List(Text)) -> (identity :Identity, operation :Operation);
  invite  @4 (name :Text, groups :List(Text)) -> (token :Text, identity :Identity, operation :Operation);
  # Pending until somebody brings the token; answered once it can be used.
  createBearer @5 Id.IdentitiesBearerPost -> (identity :Identity, operation :Operation);
}
interface Identity extends(Handle(Identity)) {
  view   @0 () -> IdentityView $reads;
  update @1 (body :Id.IdentityPut, etag :Text, given :List(Text)) -> (operation :Operation);   # given null: everything
  delete @2 () -> (operation :Operation);
  issueToken  @3 Id.IdentityBearerTokenPost -> Id.IdentityBearerToken;   # of a bearer; its earlier token ends
  revokeToken @4 () -> (operation :Operation);
}

struct CertificateView { spec @0 :Cert.Certificate; etag @1 :Text; }
interface Certificates extends(Handle(Certificates)) {
  # Trusted clients, as REST had them before there were identities: those of certain projects, and those for metrics.
  list   @0 Page -> (items :List(CertificateView), next :Text) $reads;
  get    @1 (fingerprint :Text) -> (certificate :Certificate) $reads;   # or its unique beginning
  create @2 Cert.CertificatesPost -> (certificate :Certificate, operation :Operation);
  invite @3 Cert.CertificatesPost -> (token :Text, operation :Operation);   # for a client that brings the token
}
interface Certificate extends(Handle(Certificate)) {
  view   @0 () -> CertificateView $reads;
  update @1 (body :Cert.CertificatePut, etag :Text, given :List(Text)) -> (operation :Operation);   # given null: everything
  delete @2 () -> (operation :Operation);
}

struct GroupView {
  spec           @0 :Id.AuthGroup;
  identities     @1 :List(Text);   # "METHOD/ID" of its members
  providerGroups @2 :List(Text);   # of which it is one
  etag           @3 :Text;
}
interface Groups extends(Handle(Groups)) $resource("group") {
  list   @0 Page -> (items :List(GroupView), next :Text) $reads;
  get    @1 (name :Text) -> (group :Group) $reads;
  create @2 Id.AuthGroup -> (group :Group, operation :Operation);
}
interface Group extends(Handle(Group)) $resource("group") {
  view   @0 () -> GroupView $reads;
  update @1 (body :Id.AuthGroupPut, etag :Text, given :List(Text)) -> (operation :Operation);   # given null: everything
  rename @2 Net.Rename -> (group :Group, operation :Operation);
  delete @3 () -> (operation :Operation);
}

struct ProviderGroupView { spec @0 :Id.IdentityProviderGroup; etag @1 :Text; }
interface ProviderGroups extends(Handle(ProviderGroups)) $resource("identity_provider_group") {
  list   @0 Page -> (items :List(ProviderGroupView), next :Text) $reads;
  get    @1 (name :Text) -> (providerGroup :ProviderGroup) $reads;
  create @2 Id.IdentityProviderGroup -> (providerGroup :ProviderGroup, operation :Operation);
}
interface ProviderGroup extends(Handle(ProviderGroup)) $resource("identity_provider_group") {
  view   @0 () -> ProviderGroupView $reads;
  update @1 (body :Id.IdentityProviderGroupPut, etag :Text, given :List(Text)) -> (operation :Operation);
  rename @2 Net.Rename -> (providerGroup :ProviderGroup, operation :Operation);
  delete @3 () -> (operation :Operation);
}

# ---- operations

interface Operations extends(Handle(Operations)) {
  list @0 (page :Page, running :Bool) -> (items :List(Op.Operation), next :Text) $reads;   # running: only those
  get  @1 (id :Text) -> (operation :Operation) $reads;
}
interface Operation extends(Handle(Operation)) {
  view   @0 () -> Op.Operation $reads;
  wait   @1 (timeoutMs :Int64 = -1) -> Op.Operation $reads;
  # Answers when it has ended, however it did; timed_out when the time is over (-1: never).
  cancel @2 ();
  follow @3 (to :EventSink, credits :UInt32 = 64) -> (subscription :Subscription) $reads;
  attach @4 (stdout :ByteStream, stderr :ByteStream, width :UInt16, height :UInt16)
            -> (process :Process, stdin :ByteStream, interactive :Bool);
  # Sits down at a running command, whichever door it was begun at, instead of whoever sits there. First comes the last
  # of what it has said while nobody listened. Dropping the process leaves it running. 0 width: as it is.
  plan   @5 () -> Op.OperationPlan $implied;   # of a dry run; see Handle.bind
}

# ---- events

interface EventStream extends(Handle(EventStream)) {
  subscribe     @0 (filter :Filter, start :Start, to :EventSink, credits :UInt32, durable :Text)
                -> (subscription :Subscription, warnings :List(Text)) $reads;
  # `warnings` names the subjects that no event can match.
  history       @1 (kind :Text, name :Text, before :UInt64, limit :UInt32) -> (events :List(Event)) $reads;
  # Of one thing ("instance", "c1", or "id" and its ID), oldest first: the last `limit` (0: 100) before that number (0: the end).
  durables      @2 () -> (items :List(Durable)) $reads;
  deleteDurable @3 (name :Text);
  watch         @4 (subjects :List(Text), to :EventSink, credits :UInt32)
                -> (subscription :Subscription, warnings :List(Text)) $reads;
  # Delivers a `snapshot` of each resource, a `marker`, and then `changed` and `removed`.
  work          @5 (filter :Filter, start :Start, to :EventSink, durable :Text, prefetch :UInt32 = 16,
                    ackTimeoutMs :UInt32 = 30000) -> (subscription :Subscription, warnings :List(Text)) $reads;
  # Joins the workers of a durable subscription. Each event or gap goes to one of them, until that one calls `complete`.
  # A worker has at most `prefetch` at a time, and needs no credits.
  search        @6 (filter :Filter, before :UInt64, after :Int64 = -1, until :Int64, limit :UInt32)
                -> (events :List(Event), warnings :List(Text)) $reads;
  # Stored events, oldest first: the last `limit` (0: 100), or with `after` the first ones above that number.
  struct Durable {
    name           @0 :Text;
    filter         @1 :Filter;
    acknowledged   @2 :Cursor;
    createdAt      @3 :Int64 $Json.time;
    acknowledgedAt @4 :Int64 $Json.time;
    owner          @5 :Text;
    connected      @6 :Bool;
    lag            @7 :UInt64;
    location       @8 :Text;  # the cluster member that serves it
    workers        @9 :UInt32;
    unacknowledged @10 :UInt32;   # events that its workers have, or will get again
  }
  struct Filter {
    # An empty member: all. Subjects are "project.kind.name.verb"; * is one part, > the rest.
    subjects   @0 :List(Text);
    types      @1 :List(Text);
    leastLevel @2 :Event.Level;
    operation  @3 :Text;
    principal  @4 :Text;
  }
  struct Start {
    union {
      now       @0 :Void;
      beginning @1 :Void;
      cursor    @2 :Cursor;
    }
    snapshot @3 :Bool;        # first the things as they are, then a marker, then what happens
    portable @4 :Bool;        # in a cluster, the cursors of the deliveries have a position
  }
}
struct Cursor {
  epoch    @0 :UInt32;
  member   @1 :Text;
  seq      @2 :UInt64;
  position @3 :Text;          # opaque; a cursor that has one is valid on all members of its cluster
}
struct Delivery {
  at @0 :Cursor;
  union {
    snapshot @1 :Event;       # a thing as it is, in `metadata`
    marker   @2 :Void;        # the snapshot is complete
    event    @3 :Event;
    bookmark @4 :Void;        # nothing happened up to here
    gap      @5 :Gap;         # these are gone: retention was faster than the reader
    changed  @6 :Event;       # of a watch: a new or changed resource, as in `snapshot`. `source` is its URL
    removed  @7 :Event;       # of a watch: that URL has no resource any more
  }
  attempt @8 :UInt32;         # for a worker: 1, or more if it is delivered again
  struct Gap { from @0 :UInt64; to @1 :UInt64; }
}
interface EventSink {
  deliver @0 (deliveries :List(Delivery)) $implied;
  ended   @1 (reason :Text) $implied;
}
interface Subscription {
  # Dropping it ends the subscription; a durable one keeps its acknowledged cursor on the server.
  grant       @0 (credits :UInt32) $implied;
  acknowledge @1 (seq :UInt64) $implied;
  close       @2 () $implied;
  complete    @3 (seqs :List(UInt64)) $implied;             # of a worker: these deliveries are done
  retry       @4 (seq :UInt64, delayMs :UInt32) $implied;   # of a worker: deliver it again after that time
}

# ---- instances

struct InstanceView {
  spec            @0 :Inst.InstanceSpec;
  status          @1 :Text;
  statusCode      @2 :Int32;
  lastUsedAt      @3 :Int64 $Json.time;
  expandedConfig  @4 :List(Json.KeyValue) $Json.map;
  expandedDevices @5 :List(Json.Device) $Json.map;
  etag            @6 :Text;
  startError      @7 :Text $Json.omitEmpty;   # why its last start has failed
  conditions      @8 :Inst.InstanceConditions;
}
struct Power { timeout @0 :Int64 = -1; force @1 :Bool; stateful @2 :Bool; }   # seconds
struct InstanceChange {
  instance  @0 :Instance;
  operation @1 :Operation;
  secrets   @2 :List(Json.KeyValue) $Json.map;   # of a migration that waits for the other server to connect
}

interface Instances extends(Handle(Instances)) {
  list      @0 Page -> (items :List(InstanceView), next :Text) $reads;
  get       @1 (name :Text) -> (instance :Instance) $reads;
  create    @2 Inst.CreateInstance -> InstanceChange;
  changeAll @3 Inst.ChangeInstanceState -> (operations :List(Operation));   # all that are in a state for it
  import    @4 InstanceImport -> (backup :ByteStream, upload :InstanceUpload);
  placement @5 Inst.CreateInstance -> Clu.Placement;   # which member of a cluster would get it, and why
}
struct InstanceImport {
  name @0 :Text;              # instead of those that the backup tells; empty: as it says
  pool @1 :Text;
}
interface InstanceUpload {
  finish @0 () -> InstanceChange $implied;   # once what was sent has been ended
}
interface Instance extends(Handle(Instance)) {
  view         @0 () -> InstanceView $reads;
  state        @1 () -> Inst.InstanceState $reads;
  update       @2 Inst.UpdateInstance -> InstanceChange;   # `given` null: replace everything
  rename       @3 Inst.RenameInstance -> InstanceChange;
  delete       @4 () -> (operation :Operation);
  changeState  @5 Inst.ChangeInstanceState -> InstanceChange;
  start        @6 Power -> InstanceChange;
  stop         @7 Power -> InstanceChange;
  restart      @8 Power -> InstanceChange;
  freeze       @9 Power -> InstanceChange;
  unfreeze    @10 Power -> InstanceChange;
  exec        @11 (command :Inst.ExecInstance, stdout :ByteStream, stderr :ByteStream)
              -> (process :Process, stdin :ByteStream, operation :Operation);
  # Output that has no stream is thrown away; an interactive command has a terminal, whose output all goes to `stdout`.
  # With `recordOutput` it has no streams: what it says is in `recordings`.
  consoleLog      @12 () -> (log :Data) $reads;
  clearConsoleLog @13 ();
  logs        @14 () -> (names :List(Text)) $reads;
  readLog     @15 (name :Text, to :ByteStream) -> (size :UInt64) $reads;
  files       @16 () -> (files :Files) $reads;
  snapshots      @17 () -> (items :List(SnapshotView)) $reads;   # oldest first
  snapshot       @18 Inst.SnapshotsPost -> InstanceChange;
  restore        @19 (snapshot :Text, diskVolumesMode :Text) -> InstanceChange;
  renameSnapshot @20 (snapshot :Text, name :Text) -> (operation :Operation);
  updateSnapshot @21 (snapshot :Text, expiresAt :Int64, etag :Text) -> (operation :Operation);   # 0: never
  deleteSnapshot @22 (snapshot :Text, diskVolumesMode :Text) -> (operation :Operation);
  rebuild        @23 Inst.RebuildInstance -> InstanceChange;
  retention      @24 Inst.RetentionTiers -> (snapshots :List(Inst.RetainedSnapshot)) $reads;   # scheduled ones, newest first
  prune          @25 () -> (operation :Operation);
  backups        @26 () -> (items :List(BackupView)) $reads;   # oldest first
  backup         @27 Bak.BackupsPost -> (operation :Operation);
  renameBackup   @28 (backup :Text, name :Text) -> (operation :Operation);
  deleteBackup   @29 (backup :Text) -> (operation :Operation);
  exportBackup   @30 (backup :Text, to :ByteStream) -> (size :UInt64) $reads;   # answered when all is sent
  console        @31 (output :ByteStream, width :UInt16, height :UInt16)
                     -> (console :Console, input :ByteStream, operation :Operation);
  screen         @32 (protocol :Text) -> (screen :Screen, operation :Operation);   # of a virtual machine; spice or vnc
  screenshot     @33 () -> (png :Data) $reads;
  metadata       @34 () -> (metadata :Metadata) $reads;
  deleteLog      @35 (name :Text);
  recordings     @36 () -> (names :List(Text)) $reads;   # what commands with `recordOutput` said
  readRecording  @37 (name :Text, to :ByteStream) -> (size :UInt64) $reads;
  deleteRecording @38 (name :Text);
  sftp           @39 (output :ByteStream) -> (input :ByteStream);   # version 3, until either side ends
  send           @40 (to :Inst.RenameInstance, snapshot :Text) -> Sending;
  # To another server: its streams are websockets, to `to.target` or, without that, for who brings the secrets.
  move           @41 (target :Text, live :Bool) -> InstanceChange;   # to another member of the cluster, or to an @GROUP
  diagnoseNetwork @42 () -> (findings :List(NetStatus.NetworkFinding)) $reads;
  uefiVariables  @43 () -> (variables :Inst.UefiVariables, etag :Text) $reads;
  setUefiVariables @44 (variables :Inst.UefiVariables, etag :Text);   # replaces all; the VM must be stopped
  export         @45 (options :Bak.BackupsPost, to :ByteStream);   # packs a backup into the stream, and stores none
  usage          @46 (range :Text) -> Ovw.UsageHistory $reads;
  updateImage    @47 Application.UpdateApplication -> InstanceChange;
  output         @48 (after :Text, wait :Bool) -> Application.InstanceOutput $reads;   # the console log after that cursor
}
struct Sending { operation @0 :Operation; secrets @1 :List(Json.KeyValue) $Json.map; }
struct BackupView { spec @0 :Bak.BackupSpec; size @1 :UInt64; etag @2 :Text; }   # size: bytes
struct SnapshotView { spec @0 :Inst.SnapshotSpec; etag @1 :Text; }
interface Process {
  # A running command. Dropping every handle of it kills it, unless its caller has only attached to it.
  # Who takes none of its output for long loses his place, as when another attaches: his streams are dropped without an
  # `end`, and the command goes on.
  wait   @0 () -> (exitCode :Int32, lost :UInt64) $implied;
  # 128 + n for a signal; answered when all output has been taken. lost: bytes that nobody has read in time.
  # in_use: the command goes on without this caller.
  signal @1 (number :Int32) $implied;
  resize @2 (width :UInt16, height :UInt16) $implied;
  detach @3 () $implied;      # dropping it leaves the command running
}
interface Console {
  # A seat at the console; there is one. Dropping every handle of it gets up.
  wait   @0 () $implied;      # until either side ends
  resize @1 (width :UInt16, height :UInt16) $implied;
}
interface Screen {
  # Dropping every handle of it closes all its connections.
  connect @0 (output :ByteStream) -> (input :ByteStream) $implied;   # SPICE wants one for each of its channels
}
interface Metadata extends(Handle(Metadata)) {
  # What lies beside the root file system: metadata.yaml, and the templates that it names.
  view           @0 () -> (metadata :Img.ImageMetadata, etag :Text) $reads;
  update         @1 (body :Img.ImageMetadata, guard :Guard);
  templates      @2 () -> (names :List(Text)) $reads;
  readTemplate   @3 (name :Text) -> (content :Data) $reads;
  writeTemplate  @4 (name :Text, content :Data);
  deleteTemplate @5 (name :Text);
}
interface Files extends(Handle(Files)) {
  view          @0 (path :Text) -> FileView $reads;
  read          @1 (path :Text, to :ByteStream) -> FileView $reads;   # answered when all is sent
  write         @2 (path :Text, append :Bool, owner :Owner, modifyExisting :Bool) -> (to :ByteStream);
  # modifyExisting: an existing file also gets the values that `owner` gives
  makeDirectory @3 (path :Text, owner :Owner);
  makeLink      @4 (path :Text, target :Text, owner :Owner);
  remove        @5 (path :Text);
  struct Owner { uid @0 :Int64 = -1; gid @1 :Int64 = -1; mode @2 :Int64 = -1; }   # for what is created; -1: the default
}
struct FileView {
  enum Type { file @0; directory @1; symlink @2; }
  type     @0 :Type;
  uid      @1 :UInt32;
  gid      @2 :UInt32;
  mode     @3 :UInt32;
  size     @4 :UInt64;
  modified @5 :Int64;         # seconds since the epoch
  target   @6 :Text;
  entries  @7 :List(Text);
}

# ---- images

struct ImageView { spec @0 :Img.ImageSpec; aliases @1 :List(Img.ImageAlias); etag @2 :Text; }
struct ImageImport {
  filename    @0 :Text;
  public      @1 :Bool;
  properties  @2 :List(Json.KeyValue) $Json.map;
  fingerprint @3 :Text;       # what it must have, empty: any
  aliases     @4 :List(Text);
}
interface Images extends(Handle(Images)) {
  list        @0 Page -> (items :List(ImageView), next :Text) $reads;
  get         @1 (fingerprint :Text) -> (image :Image) $reads;   # or its unique beginning
  import      @2 ImageImport -> (metadata :ByteStream, rootfs :ByteStream, upload :Upload);
  # A unified image goes to `metadata`; a split one is both.
  aliases     @3 Page -> (items :List(Img.ImageAliasEntry), next :Text) $reads;
  alias       @4 (name :Text) -> (alias :Alias) $reads;
  createAlias @5 Img.ImageAliasesPost -> (alias :Alias, operation :Operation);
  publish     @6 Img.ImagesPost -> (image :Image, operation :Operation);   # an instance or a snapshot, see `source`
  copy        @7 Img.ImagesPost -> (image :Image, operation :Operation);   # from another server, see `source`
}
interface Upload {
  finish @0 () -> (image :Image, operation :Operation) $implied;   # once what was sent has been ended
}
interface Image extends(Handle(Image)) {
  view   @0 () -> ImageView $reads;
  update @1 (body :Img.ImagePut, etag :Text, given :List(Text)) -> (operation :Operation);   # given null: everything
  delete @2 () -> (operation :Operation);
  export @3 (metadata :ByteStream, rootfs :ByteStream) -> (split :Bool) $reads;
  refresh @4 () -> (operation :Operation);                         # from the server that it came from
  push    @5 Img.ImageExportPost -> (operation :Operation);        # to another server
  secret  @6 () -> (secret :Text);                                 # lets an untrusted server download it
}
interface Alias extends(Handle(Alias)) {
  view   @0 () -> (alias :Img.ImageAliasEntry, etag :Text) $reads;
  update @1 (body :Img.ImageAliasPut, etag :Text, given :List(Text)) -> (operation :Operation);
  rename @2 Img.ImageAliasRename -> (alias :Alias, operation :Operation);
  delete @3 () -> (operation :Operation);
}

# ---- profiles

struct ProfileView { spec @0 :Prof.ProfileSpec; usedBy @1 :List(Text); etag @2 :Text; }
interface Profiles extends(Handle(Profiles)) $resource("profile") {
  list   @0 Page -> (items :List(ProfileView), next :Text) $reads;
  get    @1 (name :Text) -> (profile :Profile) $reads;
  create @2 Prof.ProfilesPost -> (profile :Profile, operation :Operation);
}
interface Profile extends(Handle(Profile)) $resource("profile") {
  view   @0 () -> ProfileView $reads;
  update @1 (body :Prof.ProfilePut, guard :Guard) -> (operation :Operation);
  rename @2 Net.Rename -> (profile :Profile, operation :Operation);
  delete @3 () -> (operation :Operation);
}

# ---- networks

struct NetworkView { spec @0 :Net.NetworkSpec; managed @1 :Bool; usedBy @2 :List(Text); etag @3 :Text; }
interface Networks extends(Handle(Networks)) $resource("network") {
  list   @0 Page -> (items :List(NetworkView), next :Text) $reads;   # the managed ones
  get    @1 (name :Text) -> (network :Network) $reads;
  create @2 Net.NetworksPost -> (network :Network, operation :Operation);
  unmanaged @3 () -> (items :List(NetworkView)) $reads;   # the host's own interfaces, for who may see them
  prepare @4 Net.NetworksPost -> ();   # through Project.on: that member's own keys, for a later `create`
}
interface Network extends(Handle(Network)) $resource("network") {
  view   @0 () -> NetworkView $reads;
  update @1 (body :Net.NetworkPut, guard :Guard) -> (operation :Operation);
  rename @2 Net.Rename -> (network :Network, operation :Operation);
  delete @3 () -> (operation :Operation);
  leases @4 () -> (leases :List(Net.NetworkLease)) $reads;
  state  @5 () -> Net.NetworkState $reads;      # also of a host's interface that is not managed
  abandon @6 () -> ();   # one that was only prepared
  forwards      @7 () -> (forwards :NetworkForwards) $reads;
  loadBalancers @8 () -> (loadBalancers :NetworkLoadBalancers) $reads;
  explain       @9 Acl.NetworkPacket -> Acl.NetworkAclDecision $reads;   # which ACL rule decides the packet
  peers        @10 () -> (peers :NetworkPeers) $reads;
}

struct NetworkAclView { spec @0 :Acl.NetworkAcl; etag @1 :Text; usedBy @2 :List(Text); }
interface NetworkAcls extends(Handle(NetworkAcls)) $resource("network_acl") {
  list   @0 Page -> (items :List(NetworkAclView), next :Text) $reads;
  get    @1 (name :Text) -> (acl :NetworkAcl) $reads;
  create @2 Acl.NetworkAcl -> (acl :NetworkAcl, operation :Operation);
}
interface NetworkAcl extends(Handle(NetworkAcl)) $resource("network_acl") {
  view   @0 () -> NetworkAclView $reads;
  update @1 (body :Acl.NetworkAclPut, guard :Guard) -> (operation :Operation);
  delete @2 () -> (operation :Operation);
  rename @3 Net.Rename -> (acl :NetworkAcl, operation :Operation);
  log    @4 () -> (entries :List(Acl.NetworkAclLogEntry)) $reads;   # the newest hits of logged rules
}

struct PlacementGroupView { spec @0 :Plc.PlacementGroup; etag @1 :Text; usedBy @2 :List(Text); }
interface PlacementGroups extends(Handle(PlacementGroups)) $resource("placement_group") {
  list   @0 Page -> (items :List(PlacementGroupView), next :Text) $reads;
  get    @1 (name :Text) -> (group :PlacementGroup) $reads;
  create @2 Plc.PlacementGroup -> (group :PlacementGroup, operation :Operation);
}
interface PlacementGroup extends(Handle(PlacementGroup)) $resource("placement_group") {
  view   @0 () -> PlacementGroupView $reads;
  update @1 (body :Plc.PlacementGroupPut, guard :Guard) -> (operation :Operation);
  delete @2 () -> (operation :Operation);
  rename @3 Net.Rename -> (group :PlacementGroup, operation :Operation);
}

struct NetworkAddressSetView { spec @0 :Acl.NetworkAddressSet; etag @1 :Text; usedBy @2 :List(Text); }
interface NetworkAddressSets extends(Handle(NetworkAddressSets)) $resource("network_address_set") {
  list   @0 Page -> (items :List(NetworkAddressSetView), next :Text) $reads;
  get    @1 (name :Text) -> (addressSet :NetworkAddressSet) $reads;
  create @2 Acl.NetworkAddressSet -> (addressSet :NetworkAddressSet, operation :Operation);
}
interface NetworkAddressSet extends(Handle(NetworkAddressSet)) $resource("network_address_set") {
  view   @0 () -> NetworkAddressSetView $reads;
  update @1 (body :Acl.NetworkAddressSetPut, guard :Guard) -> (operation :Operation);
  delete @2 () -> (operation :Operation);
  rename @3 Net.Rename -> (addressSet :NetworkAddressSet, operation :Operation);
}

struct NetworkForwardView { spec @0 :Fwd.NetworkForward; etag @1 :Text; location @2 :Text; }
interface NetworkForwards extends(Handle(NetworkForwards)) $resource("network_forward") {
  list   @0 Page -> (items :List(NetworkForwardView), next :Text) $reads;
  get    @1 (name :Text) -> (forward :NetworkForward) $reads;
  create @2 Fwd.NetworkForward -> (forward :NetworkForward, operation :Operation);
}
interface NetworkForward extends(Handle(NetworkForward)) $resource("network_forward") {
  view   @0 () -> NetworkForwardView $reads;
  update @1 (body :Fwd.NetworkForwardPut, guard :Guard) -> (operation :Operation);
  delete @2 () -> (operation :Operation);
}

struct NetworkPeerView { spec @0 :Ovn.NetworkPeer; etag @1 :Text; usedBy @2 :List(Text); status @3 :Text; }
interface NetworkPeers extends(Handle(NetworkPeers)) $resource("network_peer") {
  list   @0 Page -> (items :List(NetworkPeerView), next :Text) $reads;
  get    @1 (name :Text) -> (peer :NetworkPeer) $reads;
  create @2 Ovn.NetworkPeer -> (peer :NetworkPeer, operation :Operation);
}
interface NetworkPeer extends(Handle(NetworkPeer)) $resource("network_peer") {
  view   @0 () -> NetworkPeerView $reads;
  update @1 (body :Ovn.NetworkPeerPut, guard :Guard) -> (operation :Operation);
  delete @2 () -> (operation :Operation);
}

struct NetworkLoadBalancerView { spec @0 :Fwd.NetworkLoadBalancer; etag @1 :Text; location @2 :Text; }
interface NetworkLoadBalancers extends(Handle(NetworkLoadBalancers)) $resource("network_load_balancer") {
  list   @0 Page -> (items :List(NetworkLoadBalancerView), next :Text) $reads;
  get    @1 (name :Text) -> (loadBalancer :NetworkLoadBalancer) $reads;
  create @2 Fwd.NetworkLoadBalancer -> (loadBalancer :NetworkLoadBalancer, operation :Operation);
}
interface NetworkLoadBalancer extends(Handle(NetworkLoadBalancer)) $resource("network_load_balancer") {
  view   @0 () -> NetworkLoadBalancerView $reads;
  update @1 (body :Fwd.NetworkLoadBalancerPut, guard :Guard) -> (operation :Operation);
  delete @2 () -> (operation :Operation);
  state  @3 () -> Fwd.NetworkLoadBalancerState $reads;
}

struct NetworkZoneView { spec @0 :Zone.NetworkZone; etag @1 :Text; usedBy @2 :List(Text); }
interface NetworkZones extends(Handle(NetworkZones)) $resource("network_zone") {
  list   @0 Page -> (items :List(NetworkZoneView), next :Text) $reads;
  get    @1 (name :Text) -> (zone :NetworkZone) $reads;
  create @2 Zone.NetworkZone -> (zone :NetworkZone, operation :Operation);
}
interface NetworkZone extends(Handle(NetworkZone)) $resource("network_zone") {
  view   @0 () -> NetworkZoneView $reads;
  update @1 (body :Zone.NetworkZonePut, guard :Guard) -> (operation :Operation);
  delete @2 () -> (operation :Operation);
  records @3 () -> (records :NetworkZoneRecords) $reads;
}

struct NetworkZoneRecordView { spec @0 :Zone.NetworkZoneRecord; etag @1 :Text; }
interface NetworkZoneRecords extends(Handle(NetworkZoneRecords)) $resource("network_zone_record") {
  list   @0 Page -> (items :List(NetworkZoneRecordView), next :Text) $reads;
  get    @1 (name :Text) -> (record :NetworkZoneRecord) $reads;
  create @2 Zone.NetworkZoneRecord -> (record :NetworkZoneRecord, operation :Operation);
}
interface NetworkZoneRecord extends(Handle(NetworkZoneRecord)) $resource("network_zone_record") {
  view   @0 () -> NetworkZoneRecordView $reads;
  update @1 (body :Zone.NetworkZoneRecordPut, guard :Guard) -> (operation :Operation);
  delete @2 () -> (operation :Operation);
}

# ---- storage

struct PoolView { spec @0 :Stor.PoolSpec; usedBy @1 :List(Text); etag @2 :Text; }
struct VolumeView { spec @0 :Stor.VolumeSpec; usedBy @1 :List(Text); etag @2 :Text; }
interface Pools extends(Handle(Pools)) {
  list   @0 Page -> (items :List(PoolView), next :Text) $reads;
  get    @1 (name :Text) -> (pool :Pool) $reads;
  create @2 Stor.PoolsPost -> (pool :Pool, operation :Operation);
  prepare @3 Stor.PoolsPost -> ();   # as of networks
}
interface Pool extends(Handle(Pool)) {
  view      @0 () -> PoolView $reads;
  update    @1 (body :Stor.PoolPut, guard :Guard) -> (operation :Operation);
  delete    @2 () -> (operation :Operation);
  resources @3 () -> Stor.PoolResources $reads;
  volumes   @4 (type :Text) -> (items :List(VolumeView)) $reads;   # empty: of all types
  volume    @5 (type :Text, name :Text) -> (volume :Volume) $reads;
  # A custom one. `secrets`: of a migration that waits for the other server to connect.
  createVolume @6 Stor.VolumesPost -> (volume :Volume, operation :Operation, secrets :List(Json.KeyValue));
  importVolume @7 (name :Text) -> (backup :ByteStream, upload :VolumeUpload);   # `name` empty: as the backup says
  abandon   @8 () -> ();   # one that was only prepared
  buckets   @9 () -> (buckets :Buckets) $reads;
}

struct BucketView { spec @0 :Bkt.StorageBucket; etag @1 :Text; s3Url @2 :Text; }
interface Buckets extends(Handle(Buckets)) $resource("storage_bucket") {
  list   @0 Page -> (items :List(BucketView), next :Text) $reads;
  get    @1 (name :Text) -> (bucket :Bucket) $reads;
  create @2 Bkt.StorageBucketsPost -> (bucket :Bucket, operation :Operation);   # with the key "admin"
}
interface Bucket extends(Handle(Bucket)) $resource("storage_bucket") {
  view   @0 () -> BucketView $reads;
  update @1 (body :Bkt.StorageBucketPut, guard :Guard) -> (operation :Operation);
  delete @2 () -> (operation :Operation);
  keys   @3 () -> (keys :BucketKeys);   # not for read-only handles: a key can write
}

struct BucketKeyView { spec @0 :Bkt.StorageBucketKey; etag @1 :Text; }
interface BucketKeys extends(Handle(BucketKeys)) $resource("storage_bucket_key") {
  list   @0 Page -> (items :List(BucketKeyView), next :Text) $reads;
  get    @1 (name :Text) -> (key :BucketKey) $reads;
  create @2 Bkt.StorageBucketKey -> (key :BucketKey, operation :Operation);
}
interface BucketKey extends(Handle(BucketKey)) $resource("storage_bucket_key") {
  view   @0 () -> BucketKeyView $reads;
  update @1 (body :Bkt.StorageBucketKeyPut, guard :Guard) -> (operation :Operation);
  delete @2 () -> (operation :Operation);
}

interface VolumeUpload {
  finish @0 () -> (volume :Volume, operation :Operation) $implied;   # once what was sent has been ended
}
interface Volume extends(Handle(Volume)) {
  view  @0 () -> VolumeView $reads;
  state @1 () -> Stor.VolumeState $reads;
  update @2 (body :Stor.VolumePut, guard :Guard) -> (operation :Operation);
  move   @3 Stor.VolumePost -> (volume :Volume, operation :Operation);   # another name or pool
  delete @4 () -> (operation :Operation);
  # Of custom volumes:
  snapshots      @5 () -> (items :List(VolumeSnapshotView)) $reads;   # oldest first
  snapshot       @6 VolSnap.VolumeSnapshotsPost -> (operation :Operation);
  restore        @7 (snapshot :Text) -> (operation :Operation);
  renameSnapshot @8 (snapshot :Text, name :Text) -> (operation :Operation);
  updateSnapshot @9 (snapshot :Text, body :VolSnap.VolumeSnapshotPut, guard :Guard) -> (operation :Operation);
  deleteSnapshot @10 (snapshot :Text) -> (operation :Operation);
  backups        @11 () -> (items :List(VolumeBackupView)) $reads;   # oldest first
  backup         @12 Bak.VolumeBackupsPost -> (operation :Operation);
  renameBackup   @13 (backup :Text, name :Text) -> (operation :Operation);
  deleteBackup   @14 (backup :Text) -> (operation :Operation);
  exportBackup   @15 (backup :Text, to :ByteStream) -> (size :UInt64) $reads;   # answered when all is sent
  send           @16 (to :Stor.VolumePost, snapshot :Text) -> Sending;   # to another server, as Instance.send
  relocate       @17 (target :Text) -> (operation :Operation);           # to another member of the cluster
  export         @18 (options :Bak.VolumeBackupsPost, to :ByteStream);   # as Instance.export
  files          @19 () -> (files :VolumeFiles) $reads;
  sftp           @20 (output :ByteStream) -> (input :ByteStream);        # as Instance.sftp
}

interface VolumeFiles extends(Handle(VolumeFiles)) {
  # As Files, in a custom file system volume.
  view          @0 (path :Text) -> FileView $reads;
  read          @1 (path :Text, to :ByteStream) -> FileView $reads;
  write         @2 (path :Text, append :Bool, owner :Files.Owner, modifyExisting :Bool) -> (to :ByteStream);
  makeDirectory @3 (path :Text, owner :Files.Owner);
  makeLink      @4 (path :Text, target :Text, owner :Files.Owner);
  remove        @5 (path :Text);
}
struct VolumeBackupView { spec @0 :Bak.VolumeBackupSpec; size @1 :UInt64; etag @2 :Text; }   # size: bytes
struct VolumeSnapshotView { spec @0 :VolSnap.VolumeSnapshotSpec; etag @1 :Text; }
