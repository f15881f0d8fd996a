package group

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front/statemachine"
	"trine/internal/protocol/kafka/errcode"
)

func TestOffsetCommitChecksTheSender(t *testing.T) {
	play(t, map[string]string{
		"an unknown group": `
			commit x generation=0 => ILLEGAL_GENERATION
			commit x generation=0 version=9 => GROUP_ID_NOT_FOUND
			send-offset x generation=0 => ILLEGAL_GENERATION
			commit x long => OFFSET_METADATA_TOO_LARGE
			list => none
			send-offset x long => OFFSET_METADATA_TOO_LARGE
			list => none`,
		"an empty group": `
			commit x version=9 => ok
			commit x generation=0 => UNKNOWN_MEMBER_ID
			send-offset x generation=0 => UNKNOWN_MEMBER_ID
			send-offset x instance=i => ok`,
		"a classic group": oneMember + `
			commit x offset=1 restore => ok
			commit x generation=1 restore => UNKNOWN_MEMBER_ID
			commit a offset=2 => ILLEGAL_GENERATION
			send-offset a => ILLEGAL_GENERATION
			send-offset x instance=i => UNKNOWN_MEMBER_ID
			committed x stable => t/0=1 "", t/1=-1 ""
			# Both kinds of commit renew the session.
			pass ms=9000
			commit a generation=1 => ok
			pass ms=9000
			send-offset a generation=1 => ok
			pass ms=9000
			list => g Stable`,
		"a consumer group": `
			heartbeat m => epoch 1 t0123
			join a version=3 topics=t => generation 2, range, leader none
			commit m generation=1 version=9 offset=5 => ok
			commit m generation=1 version=8 => UNSUPPORTED_VERSION
			commit m generation=2 version=9 => STALE_MEMBER_EPOCH
			commit a generation=2 version=8 offset=6 => ok
			commit a generation=1 => ILLEGAL_GENERATION
			commit x version=9 => UNKNOWN_MEMBER_ID
			send-offset m generation=1 => ok
			send-offset m generation=2 => ILLEGAL_GENERATION
			send-offset x generation=1 => UNKNOWN_MEMBER_ID
			send-offset x => ok
			committed m epoch=1 => t/0=6 ""
			details => {Groups:[{Group:g Topics:[{Topic:t Partitions:[{Offset:6 LeaderEpoch:-1 Metadata:""}]}]}]}
			committed m epoch=2 => STALE_MEMBER_EPOCH
			committed m => STALE_MEMBER_EPOCH
			committed x epoch=0 => UNKNOWN_MEMBER_ID
			committed x => t/0=6 ""
			leave a => ok, ok
			committed a epoch=2 => UNKNOWN_MEMBER_ID`,
		"a share group": `
			share m topics=x => epoch 1 none
			commit x => GROUP_ID_NOT_FOUND
			send-offset x => GROUP_ID_NOT_FOUND
			delete-offsets => GROUP_ID_NOT_FOUND
			commit x restore => ok`,
	})
}

func TestOffsetFetchReturnsWhatWasCommitted(t *testing.T) {
	play(t, map[string]string{
		"in both formats": `
			committed x => none
			committed x stable => t/0=-1 "", t/1=-1 ""
			commit x offset=5 leader-epoch=3 metadata=m => ok
			commit x topic=u partition=1 offset=7 => ok
			details => {Topics:[{Topic:u Partitions:[{Partition:1}]}]}
			commit x partition=2 offset=6 => ok
			send-offset x partition=2 offset=9 metadata=n => ok
			take-over
			committed x version=7 => t/0=5 "m", t/2=6 "", u/1=7 ""
			details => {Topics:[{Topic:t Partitions:[{Offset:5 LeaderEpoch:3 Metadata:m} {Partition:2 Offset:6 LeaderEpoch:-1 Metadata:""}]} ` +
			`{Topic:u Partitions:[{Partition:1 Offset:7 LeaderEpoch:-1 Metadata:""}]}]}
			committed x version=7 of=u01 => u/0=-1 "", u/1=7 ""
			committed x version=7 of= => none
			committed x version=8 of= => none
			committed x version=7 of=t02 stable => t/0=5 "m", t/2 UNSTABLE_OFFSET_COMMIT
			commit-transaction => producer 0: done
			committed x version=7 of=t2 stable => t/2=9 "n"
			positions => g classic [{t 0 5 m} {t 2 9 n} {u 1 7 }]`,
		"the limit of the metadata counts UTF-16 code units": `
			commit x metadata=é repeat=4096 => ok
			commit x metadata=é repeat=4097 => OFFSET_METADATA_TOO_LARGE
			commit x metadata=🐇 repeat=2049 => OFFSET_METADATA_TOO_LARGE
			config offset.metadata.max.bytes=99999
			commit x repeat=32767 => ok
			commit x repeat=32768 => OFFSET_METADATA_TOO_LARGE`,
		"a failed write leaves nothing": `
			hold
			commit x and-long
			written refused => x: NOT_COORDINATOR, OFFSET_METADATA_TOO_LARGE
			list => none
			hold
			send-offset x
			written refused => x: NOT_COORDINATOR
			list => none
			commit x offset=3 and-long => ok, OFFSET_METADATA_TOO_LARGE
			committed x => t/0=3 ""`,
		"the later of two transactions wins": `
			send-offset x producer=1 offset=1 => ok
			send-offset x producer=2 offset=2 => ok
			send-offset x producer=2 offset=3 => ok
			send-offset x producer=2 offset=4 group=h => ok
			commit-transaction producer=2 => producer 2: done
			commit-transaction producer=1 => producer 1: done
			commit-transaction producer=1 => producer 1: done
			positions => g classic [{t 0 3 }]; h classic [{t 0 4 }]`,
	})
}

func TestOffsetsAndGroupsAreDeleted(t *testing.T) {
	play(t, map[string]string{
		"offsets of an empty group": `
			delete-offsets => GROUP_ID_NOT_FOUND
			commit x offset=1 => ok
			commit x partition=1 offset=2 => ok
			send-offset x partition=2 offset=3 => ok
			records => 3
			delete-offsets of=t3 => t3 ok
			delete-offsets of=t02+u0 => t0 ok, t2 ok, u0 ok
			records => 2
			commit-transaction => producer 0: done
			hold
			delete-offsets of=t1
			written refused => NOT_COORDINATOR
			take-over
			committed x => t/1=2 ""`,
		"offsets of subscribed topics stay": `
			commit x => ok
			commit x topic=u => ok
			join a version=3 topics=t => generation 1, range, leader a a=t
			delete-offsets of=t0+u0 => t0 GROUP_SUBSCRIBED_TO_TOPIC, u0 ok
			committed x => t/0=0 ""
			heartbeat m group=h => epoch 1 t0123
			delete-offsets group=h of=t0+u0 => t0 GROUP_SUBSCRIBED_TO_TOPIC, u0 ok`,
		"offsets stay if the subscriptions are unknown": oneMember + `
			delete-offsets of=u0 => u0 GROUP_SUBSCRIBED_TO_TOPIC
			join b version=3 type=connect group=h => generation 1, range, leader b b=
			delete-offsets group=h => NON_EMPTY_GROUP`,
		"offsets of a deleted topic": `
			commit x offset=1 => ok
			send-offset x offset=2 => ok
			send-offset x partition=1 => ok
			commit x topic=u group=h => ok
			records => 4
			topic-gone topic=t
			records => 2
			commit-transaction => producer 0: done
			positions => g classic []; h classic [{u 0 0 }]`,
		"several groups": twoMembers + `
			commit x group=h => ok
			heartbeat m group=i => epoch 1 t0123
			commit m group=i generation=1 version=9 => ok
			delete group=i => NON_EMPTY_GROUP
			heartbeat m group=i epoch=-1 => epoch -1
			list type=Consumer => i Empty
			details => {Groups:[{Group:i ProtocolType:consumer GroupState:Empty GroupType:consumer}]}
			list type=classic state=empty,dead => h Empty
			delete group=g,h,i,j => NON_EMPTY_GROUP, ok, ok, GROUP_ID_NOT_FOUND
			details => {Groups:[{Group:g NON_EMPTY_GROUP} {Group:h} {Group:i} {Group:j GROUP_ID_NOT_FOUND}]}
			list => g Stable
			take-over
			list => g Stable
			describe group=h version=5 => Dead
			describe group=h => Dead: GROUP_ID_NOT_FOUND
			details => {Groups:[{GROUP_ID_NOT_FOUND ErrorMessage:Group h not found. Group:h State:Dead}]}`,
		"a group stays if the write fails": `
			commit x => ok
			hold
			delete
			written refused => NOT_COORDINATOR
			list => g Empty`,
		"a group stays if it is used during the write": `
			commit x => ok
			commit x group=h => ok
			commit x group=i => ok
			hold
			delete group=g,h,i
			join a version=3 => generation 1, range, leader a a=
			join b group=h => MEMBER_ID_REQUIRED
			commit x group=i offset=2
			written => ok, ok, ok; x: ok
			list => g CompletingRebalance, h Empty, i Empty
			committed x group=i => t/0=2 ""`,
	})
}

// The coordinator looks for expired offsets every ten minutes, which is also the retention in these scripts.
func TestUnusedOffsetsExpire(t *testing.T) {
	const retention = "config retention=600000"
	play(t, map[string]string{
		"without members, each offset expires on its own": retention + `
			commit x offset=1 => ok
			pass ms=1
			commit x partition=1 offset=2 => ok
			pass ms=599999
			committed x => t/1=2 ""
			pass ms=600000
			list => none
			take-over
			list => none`,
		"up to version 4, the client can set the retention": `
			commit x partition=0 version=4 retention=0 => ok
			commit x partition=1 version=4 retention=600000 => ok
			commit x partition=2 version=4 retention=600001 => ok
			commit x partition=3 version=5 retention=0 => ok
			commit x partition=4 version=4 => ok
			take-over
			pass ms=600000
			committed x => t/2=0 "", t/3=0 "", t/4=0 ""`,
		"a stable group keeps its subscribed topics": retention + `
			commit x => ok
			commit x topic=u => ok
			pass ms=1
			join a version=3 topics=t session=1800000 => generation 1, range, leader a a=t
			sync a generation=1 => assigned ""
			pass ms=599999
			committed x => t/0=0 ""
			delete-offsets of=u0 => u0 ok
			topic-gone topic=t
			pass ms=600000
			list => g Stable`,
		"other groups with members keep everything": retention + `
			commit x => ok
			commit x group=h => ok
			join a version=3 topics=u session=1800000 type=connect => generation 1, range, leader a a=u
			sync a generation=1 => assigned ""
			join b version=3 topics=u session=1800000 rebalance=1800000 group=h => generation 1, range, leader b b=u
			pass ms=600000
			positions => g classic [{t 0 0 }]; h classic [{t 0 0 }]`,
		"the retention begins when the last member leaves": retention + `
			commit x => ok` + oneMember + `
			pass ms=1
			leave a => ok, ok
			pass ms=599999
			committed x => t/0=0 ""
			pass ms=600000
			list => none`,
		"the next coordinator knows when that was": "config retention=601000" + `
			commit x => ok` + oneMember + `
			pass ms=5000
			leave a => ok, ok
			take-over
			pass ms=600000
			committed x => t/0=0 ""
			take-over
			pass ms=600000
			list => none`,
		"an open transaction, a reserved ID or a write keeps a group": retention + `
			commit x => ok
			send-offset x => ok
			send-offset x group=h => ok
			join a group=i session=900000 => MEMBER_ID_REQUIRED
			commit x group=j => ok
			hold
			commit x group=j partition=1
			pass ms=600000
			written => x: ok
			records => 5
			positions => g classic [{t 0 0 }]; h classic []; i classic []; j classic [{t 0 0 } {t 1 0 }]`,
		"a consumer group keeps its subscribed topics": retention + ` group.consumer.session.timeout.ms=1800000
			commit x => ok
			commit x topic=u => ok
			pass ms=1
			heartbeat m => epoch 1 t0123
			pass ms=599999
			committed x => t/0=0 ""
			pass ms=1
			heartbeat m epoch=-1 => epoch -1
			pass ms=599999
			committed x => t/0=0 ""
			pass ms=600000
			list => none
			take-over
			list => none`,
		"an empty consumer group lasts for the retention, and a share group permanently": retention + `
			heartbeat m => epoch 1 t0123
			heartbeat m epoch=-1 => epoch -1
			share m group=s topics=x => epoch 1 none
			share m group=s epoch=-1 => epoch -1
			heartbeat m group=h => epoch 1 t0123
			pass ms=1
			heartbeat m group=h epoch=-1 => epoch -1
			pass ms=599999
			list => h Empty, s Empty`,
		"the age of a consumer group comes from its records": "config retention=601000" + `
			heartbeat m => epoch 1 t0123
			heartbeat m epoch=-1 => epoch -1
			commit x group=h => ok
			send-offset x group=i => ok
			commit-transaction => producer 0: done
			heartbeat m group=h => epoch 1 t0123
			heartbeat m group=h epoch=-1 => epoch -1
			heartbeat m group=i => epoch 1 t0123
			heartbeat m group=i epoch=-1 => epoch -1
			pass ms=1000
			take-over
			pass ms=600000
			list => none`,
	})
}

func TestOffsetsFollowATruncatedPartition(t *testing.T) {
	const truncated = `
		config histories
		commit x offset=9 metadata=m => ok
		commit x topic=u offset=8 => ok
		pass ms=1000
		truncate t history=5
		pass ms=999
		pass ms=1 => rewind t/0=9 of history 0`
	play(t, map[string]string{
		"the new offset is stored": truncated + `
			answer end=4
			take-over
			pass ms=1000
			committed x outdated => t/0=4 "m", u/0=8 ""`,
		"a failed lookup is repeated": truncated + `
			answer lost
			pass ms=1000 => rewind t/0=9 of history 0
			answer
			pass ms=1000 => rewind t/0=9 of history 0
			truncate t history=6
			pass ms=1000
			records => 2`,
		"a newer commit stays": truncated + `
			commit x offset=7 => ok
			answer end=4
			committed x of=t0 => t/0=7 ""`,
		"a commit that is being written stays": truncated + `
			hold
			commit x offset=7
			answer end=4
			written => x: ok
			committed x of=t0 => t/0=7 ""`,
		"a commit in an open transaction stays": truncated + `
			send-offset x offset=7 => ok
			answer end=4
			commit-transaction => producer 0: done
			committed x of=t0 outdated => t/0=7 ""`,
		"a deleted group does not return": truncated + `
			delete => ok
			answer end=4
			list => none`,
		"the next coordinator and the periodic check notice it": truncated + `
			take-over
			pass ms=1000 => rewind t/0=9 of history 0
			answer end=4
			pass ms=1000
			truncate t history=6 unnoticed
			pass ms=598000 => rewind t/0=4 of history 5`,
		"OffsetFetch reports outdated offsets": `
			config histories
			truncate t history=3
			commit x offset=0 leader-epoch=0 => ok
			commit x partition=1 offset=9 leader-epoch=1 => ok
			commit x partition=2 offset=-1 => ok
			truncate t history=5
			committed x of=t0 => t/0=0 ""
			committed x of=t023 outdated => t/0=0 "", t/2=-1 "", t/3=-1 ""; outdated t/0=0 of history 3
			committed x of=t1 outdated version=7 => t/1=9 ""; outdated t/1=9 of history 3 with a leader epoch
			pass ms=1000 => rewind t/0=0 of history 3, t/1=9 of history 3`,
		"an unknown history changes nothing": `
			config histories
			truncate t history=3
			commit x offset=9 => ok
			truncate t history=0
			pass ms=1000`,
	})
}

func TestOffsetRecordsOfAllVersionsAreRead(t *testing.T) {
	for version, want := range []offset{{epoch: -1, expires: -1}, {epoch: -1, expires: 900}, {epoch: -1, expires: -1}, {epoch: 4, expires: -1}} {
		key := kmsg.OffsetCommitKey{Version: int16(version % 2), Group: "g", Topic: "t", Partition: 2}
		value := kmsg.OffsetCommitValue{Version: int16(version), Offset: 7, LeaderEpoch: 4, Metadata: "m", CommitTimestamp: 800, ExpireTimestamp: 900}
		want.at, want.metadata, want.stamp, want.record = 7, "m", 800, 11
		c := New(Config{})
		c.Apply(&record.Header{}, 11, &core.Record{Key: key.AppendTo(nil), Value: value.AppendTo(nil)})
		if got := c.get("g").offsets[place{"t", 2}]; got != want {
			t.Errorf("version %d: got %+v, want %+v", version, got, want)
		}
	}
}

func TestTruncatedRecordsAreIgnored(t *testing.T) {
	committed := offsetRecord("g", place{"t", 0}, &offset{at: 7, expires: -1}, 1)
	group := New(Config{}).groupRecord(&group{name: "h", generation: 3}, nil)
	c := New(Config{})
	c.Apply(&record.Header{}, 0, &committed)
	for _, r := range []core.Record{offsetRecord("g", place{"t", 0}, &offset{at: 8, expires: -1}, 1), group} {
		for n := range r.Key {
			c.Apply(&record.Header{}, 1, &core.Record{Key: r.Key[:n], Value: r.Value})
		}
		for n := range r.Value {
			c.Apply(&record.Header{}, 1, &core.Record{Key: r.Key, Value: r.Value[:n]})
		}
	}
	c.Lead(core.Now{Mono: 1}, &statemachine.Effects{})
	if len(c.groups) != 1 || len(c.get("g").offsets) != 1 || c.get("g").offsets[place{"t", 0}].at != 7 {
		t.Errorf("got groups %q, want only g with its first offset", c.names())
	}
	if c.Resign(); len(c.groups) != 0 {
		t.Error("a former coordinator keeps its groups")
	}
}

func TestWriteErrorsHaveKafkaCodes(t *testing.T) {
	for want, kinds := range map[int16][]core.Kind{
		errcode.None:                    {core.Duplicate},
		errcode.NotCoordinator:          {core.NotLeader, core.Fenced, core.Conflict, core.NotExist, core.Shut},
		errcode.UnknownServerError:      {core.TooLarge},
		errcode.CoordinatorNotAvailable: {core.Unavailable, core.Unknown, core.Full},
	} {
		for _, kind := range kinds {
			if got := Code(&core.Error{Kind: kind, Err: errors.New("cause")}); got != want {
				t.Errorf("%v: got %s, want %s", kind, code(got), code(want))
			}
		}
	}
}
