@0xb1c4f0a2d7e95386;
# What the stores of a cluster's members say to each other, and what each keeps in its copy of the log.

using Cxx = import "/capnp/c++.capnp";
using LoggedWrite = import "/persist/log_record.capnp".LoggedWrite;
using Error = import "/messages/error.capnp".Error;
$Cxx.namespace("troupe::schema");

struct LogEntry {
  term  @0 :UInt64;
  kind  @1 :Kind;
  bytes @2 :Data;               # of a command: Decisions; of a change: the members, as libraft encodes them

  enum Kind {
    command @0;
    barrier @1;
    change  @2;
  }
}

# Everything in the log up to an entry is in the tables.
struct LogMarker {
  index        @0 :UInt64;
  term         @1 :UInt64;      # of that entry
  members      @2 :Data;        # the last ones agreed upon by then
  membersIndex @3 :UInt64;      # of the entry that made them so
}

# Everything that a cluster replicates, for a member whose log ends before the others' begin.
struct ClusterState {
  applied @0 :UInt64;           # index of the last entry in it
  records @1 :List(LoggedWrite);
  own     @2 :Data;             # Decisions with the parts that only their member takes, and may not have taken yet
}

struct MemberMessage {
  order @0 :UInt64;             # higher than that of all that the sender has said before
  boot    @3 :UInt64;           # random, for each start of the sender. 0: an older release, which knows only `raft` and `propose`
  applied @4 :UInt64;           # the last entry in the sender's tables
  time    @5 :Int64;            # the sender's wall clock, in milliseconds
  union {
    raft     @1 :RaftMessage;
    propose  @2 :Proposal;
    outdated @6 :Outdated;
    resync   @7 :Resync;
    hashes   @8 :TableHashes;
    diverged @9 :Void;          # to the leader: the sender has applied entries that contradict the leader's log
  }
}

# To a member that was started from an old copy of its database: it has used this run number before.
struct Outdated {
  boot @0 :UInt64;              # the start of the receiver that is meant
  run  @1 :UInt64;
}

# From the leader to a member that Raft cannot bring up to date: the leader's tables, in place of the member's.
struct Resync {
  enum Reason {
    lostEntries @0;             # it lacks entries that it has acknowledged
    stalled     @1;             # it answers, and applies nothing
    differs     @2;             # it has applied changes that the cluster does not have
  }
  reason @0 :Reason;
  term   @1 :UInt64;
  marker @2 :LogMarker;
  state  @3 :Data;              # ClusterState
  acknowledged @4 :UInt64;      # the last entry that the member has acknowledged to this leader
}

# To the leader: the replicated tables right after an entry with `compare`.
struct TableHashes {
  index  @0 :UInt64;
  format @1 :UInt32;            # of cluster.mdb
  tables @2 :List(Table);
  struct Table { name @0 :Text; hash @1 :Text; }
}

struct RaftMessage {
  term @0 :UInt64;              # of the sender
  union {
    append :group {
      previous     @1 :UInt64;  # index of the entry before the first one here
      previousTerm @2 :UInt64;
      commit       @3 :UInt64;  # the last entry that a majority has
      entries      @4 :List(LogEntry);
    }
    appended :group {
      rejected @5 :UInt64;      # 0: taken
      last     @6 :UInt64;
    }
    askVote :group {
      lastIndex   @7 :UInt64;
      lastTerm    @8 :UInt64;
      disrupt     @9 :Bool;     # the leader itself wants it
      preliminary @10 :Bool;
    }
    vote :group {
      granted     @11 :Bool;
      preliminary @12 :Bool;
    }
    install :group {
      marker @13 :LogMarker;
      state  @14 :Data;         # ClusterState
    }
    electNow :group {
      lastIndex @15 :UInt64;
      lastTerm  @16 :UInt64;
    }
  }
}

# A change that a member wants. The leader decides about a member's proposals in the order of their numbers.
struct Proposal {
  number     @0 :UInt64;
  settled    @1 :UInt64;        # what was decided up to this number is in the member's tables
  conditions @2 :List(LoggedWrite);
  writes     @3 :List(LoggedWrite);
  own        @4 :Data;          # OwnPart
  renames    @5 :List(Renaming);
  boot       @6 :UInt64;        # see MemberMessage

  struct Renaming {
    table @0 :Text;
    from  @1 :Data;
    to    @2 :Data;
  }
}

# What the member alone does with it: in its own tables and its event log.
struct OwnPart {
  writes @0 :List(LoggedWrite);
  events @1 :List(Data);
}

# One entry of the log: what becomes of some proposals. Only bytes, no meaning: members of different releases come to
# the same tables.
struct Decisions {
  all     @0 :List(Decision);
  compare @1 :Bool;             # after this entry, each member sends its TableHashes to the leader
}

struct Decision {
  member @0 :UInt64;
  number @1 :UInt64;
  writes @2 :List(LoggedWrite);
  own    @3 :Data;
  events @4 :List(Data);        # more for the member's log
  boot   @7 :UInt64;            # of the proposal
  union {
    accepted @5 :Void;
    refused  @6 :Error;         # `writes` has the member's Proposer record only
  }
}

# How far the leader has come with a member's proposals.
struct Proposer {
  number  @0 :UInt64;
  refused @1 :List(UInt64);     # of those after `settled`
  settled @2 :UInt64;           # as the member has said
  boot    @3 :UInt64;           # of the last proposal
}
