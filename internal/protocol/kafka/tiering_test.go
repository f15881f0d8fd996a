package kafka

import (
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/settings"
)

// setConfigs sets NAME=VALUE pairs, separated by semicolons, on a topic or, with the name "", on all brokers. It returns
// the error message.
func (p *peer) setConfigs(name, pairs string) string {
	resource := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: name}
	if name == "" {
		resource.ResourceType = kmsg.ConfigResourceTypeBroker
	}
	for pair := range strings.SplitSeq(pairs, ";") {
		key, value, _ := strings.Cut(pair, "=")
		resource.Configs = append(resource.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: key, Value: &value})
	}
	q := &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{resource}}
	r := ask[*kmsg.IncrementalAlterConfigsResponse](p, q, 1).Resources[0]
	if p.b.Idle(); r.ErrorCode == errcode.None {
		return ""
	}
	return *r.ErrorMessage
}

func TestTieringSettingsFollowKafkasRules(t *testing.T) {
	p := newPeer(t, Config{HasBucket: true})
	p.make("t", 2, nil)
	want := core.Tiering{}
	for _, step := range []struct {
		resource, pairs string
		tier            core.Tiering
		refusal         string
	}{
		{resource: "t", pairs: "remote.log.delete.on.disable=true;remote.storage.enable=false;local.retention.ms=-1;retention.ms=9000"},
		{resource: "t", pairs: "remote.storage.enable= true", refusal: "must not contain white space"},
		{resource: "t", pairs: "remote.storage.enable=true", refusal: "Invalid value -1 for configuration local.retention.ms: " +
			"Value must not be -1 as retention.ms value is set as 9000."},
		{resource: "t", pairs: "remote.storage.enable=true;local.retention.ms=-2;cleanup.policy=compact,delete", refusal: "cleanup.policy=delete"},
		{resource: "t", pairs: "remote.storage.enable=true;local.retention.ms=-2", tier: core.Tiering{Upload: true}},
		{resource: "t", pairs: "local.retention.ms=0", tier: core.Tiering{Upload: true, LocalMs: 1}},
		{resource: "", pairs: "log.local.retention.bytes=500", tier: core.Tiering{Upload: true, LocalMs: 1, LocalBytes: 500}},
		{resource: "", pairs: "log.cleanup.policy=compact", refusal: "Topic 't' uses tiered storage"},
		{resource: "t", pairs: "cleanup.policy=compact", refusal: "cleanup.policy=delete"},
		{resource: "t", pairs: "retention.bytes=499", refusal: "Value must not be more than retention.bytes property value: 499"},
		{resource: "t", pairs: "remote.log.copy.disable=true", refusal: "`local.retention.bytes` and `retention.bytes` must be set to the identical"},
		{resource: "t", pairs: "remote.log.copy.disable=true;local.retention.bytes=-1;local.retention.ms=9000"},
		{resource: "t", pairs: "cleanup.policy=compact", refusal: "cleanup.policy=delete"},
		{resource: "t", pairs: "remote.storage.enable=false;remote.log.delete.on.disable=false", refusal: "without deleting remote data"},
		{resource: "t", pairs: "remote.storage.enable=false", tier: core.Tiering{Discard: true}},
		{resource: "t", pairs: "retention.ms=10000", tier: core.Tiering{Discard: true}},
		{resource: "t", pairs: "remote.storage.enable=true;local.retention.ms=-2"},
		{resource: "t", pairs: "remote.log.copy.disable=false", tier: core.Tiering{Upload: true}},
	} {
		got := p.setConfigs(step.resource, step.pairs)
		if !strings.Contains(got, step.refusal) || got != "" && step.refusal == "" {
			t.Fatalf("%s: got the error %q, want %q", step.pairs, got, step.refusal)
		}
		if got == "" {
			want = step.tier
		}
		if tier := p.b.Streams().Lookup("kafka/t/1").Keep.Tier; tier != want {
			t.Fatalf("%s: got %+v, want %+v", step.pairs, tier, want)
		}
	}
}

func TestTieringRequiresBucket(t *testing.T) {
	const paused = "remote.storage.enable=true;remote.log.copy.disable=true;local.retention.ms=-2" // the core would accept it
	for hasBucket, refusal := range map[bool]string{false: "disabled in the broker", true: ""} {
		p := newPeer(t, Config{HasBucket: hasBucket})
		p.make("t", 1, map[string]string{"remote.log.delete.on.disable": "true", "local.retention.ms": "5"})
		if got := p.setConfigs("t", paused); !strings.Contains(got, refusal) || hasBucket && got != "" {
			t.Errorf("got the error %q, want %q", got, refusal)
		}
		if shown := p.f.topics.Defaults().Bool(settings.RemoteStorageSystem); shown != hasBucket {
			t.Errorf("%s is %v, want %v", settings.RemoteStorageSystem, shown, hasBucket)
		}
	}
}

func TestStoredTopicsLoadOnNodeWithoutBucket(t *testing.T) {
	p := newPeer(t, Config{HasBucket: true})
	p.make("t", 1, map[string]string{settings.RemoteStorage: "true"})
	f := New(p.b, Config{Now: p.b.Now, Log: slog.New(slog.DiscardHandler), Topics: settings.TopicDefaults{"log.cleanup.policy": "compact"}})
	defer f.Close()
	p.b.Idle()
	if loaded := f.topics.Get("t"); loaded == nil || !loaded.Settings.Keep.Tier.Upload || loaded.Settings.Keep.Compact {
		t.Errorf("got %+v, want a tiered topic without compaction", loaded)
	}
	earlier, err := f.topics.Defaults().Topic(map[string]string{settings.RemoteStorage: "true ", "local.retention.ms": "5"})
	if err != nil || earlier.Keep.Tier != (core.Tiering{}) {
		t.Errorf("a topic of an earlier release has %+v, %v; want no tiering", earlier.Keep.Tier, err)
	}
}

// uploaded is a broker whose records all exist only in the bucket, as tier.Local shows them.
type uploaded struct{ front.Broker }

func (b uploaded) Log() front.Log { return uploadedLog{b.Broker.Log()} }

type uploadedLog struct{ front.Log }

func (l uploadedLog) Find(f core.Find, done func(core.Found, error)) {
	l.Log.Find(f, func(found core.Found, err error) {
		if f.Kind == core.FindStamp && found.Offset >= 0 {
			found = core.Found{Offset: -1, Stamp: -1, Remote: &core.Remote{}}
		}
		done(found, err)
	})
}

func TestRetentionKeeperJudgesRemoteRecordsByTheManifest(t *testing.T) {
	p := newPeer(t, Config{})
	p.make("t", 2, nil)
	var old record.Builder
	old.Reset(0, 0, 1)
	old.Add(&core.Record{Stamp: 1})
	p.append("t", 0, testBatch(1, "young"))
	p.append("t", 1, old.Finish())
	f := New(uploaded{p.b}, Config{Now: p.b.Now, Log: slog.New(slog.DiscardHandler)})
	defer f.Close()
	f.topics.CheckRetention()
	p.b.Idle()
	for partition, want := range []int16{errcode.None, errcode.OffsetOutOfRange} {
		got := ask[*kmsg.FetchResponse](p, fetchFrom("t", [16]byte{}, 0, int32(partition)), 12).Topics[0].Partitions[0]
		if got.ErrorCode != want {
			t.Errorf("partition %d: got error code %d at offset 0, want %d", partition, got.ErrorCode, want)
		}
	}
}

func TestUnavailableRecordsGetCodeThatAllConsumersRetry(t *testing.T) {
	p := newPeer(t, Config{})
	id := p.make("t", 1, nil)
	p.b.Fail(func(verb, _ string) error {
		if verb == "read" {
			return core.Fail(verb, core.Unavailable, "tiered storage")
		}
		return nil
	})
	for version := range int16(19) {
		got := ask[*kmsg.FetchResponse](p, fetchFrom("t", id, 0, 0), version).Topics[0].Partitions[0]
		if got.ErrorCode != errcode.NotLeaderForPartition {
			t.Errorf("version %d: got error code %d, want NOT_LEADER_OR_FOLLOWER", version, got.ErrorCode)
		}
	}
}

func TestCopyLagIsAcceptedOnlyIfItDelaysNoUpload(t *testing.T) {
	p := newPeer(t, Config{HasBucket: true})
	p.make("t", 1, nil)
	for _, step := range []struct {
		resource, pairs, refusal string
	}{
		{"t", "remote.copy.lag.ms=0;remote.copy.lag.bytes=1000", ""},
		{"", "log.remote.copy.lag.bytes=0", ""},
		{"t", "remote.copy.lag.ms=-1", "does not delay uploads"},
		{"", "log.remote.copy.lag.ms=60000", "does not delay uploads"},
	} {
		if got := p.setConfigs(step.resource, step.pairs); !strings.Contains(got, step.refusal) || got != "" && step.refusal == "" {
			t.Errorf("%s: got the error %q, want %q", step.pairs, got, step.refusal)
		}
	}
}

func TestReplicationRatesApplyFromTheStart(t *testing.T) {
	var got atomic.Pointer[core.Copying]
	p := newPeer(t, Config{Rates: settings.ReplicationRates{settings.FollowerRate: "1000", settings.LeaderRate: "2000"},
		Copying: func(c core.Copying) { got.Store(&c) }})
	if p.b.Idle(); got.Load() == nil || *got.Load() != (core.Copying{TakeBytesMax: 1000, GiveBytesMax: 2000}) {
		t.Fatalf("at the start: got %+v", got.Load())
	}
	if p.setConfigs("", settings.FollowerRate+"=5"); *got.Load() != (core.Copying{TakeBytesMax: 5, GiveBytesMax: 2000}) {
		t.Errorf("after a change: got %+v", got.Load())
	}
}

func TestUnansweredBatchCountsAgainstItsConnectionUntilTheLeaderAcceptsIt(t *testing.T) {
	p := newPeer(t, Config{HasBucket: true})
	id := p.make("t", 1, map[string]string{settings.RemoteStorage: "true", "local.retention.bytes": "1000"})
	batch := testBatch(1, "value")
	p.w.Lock()
	err := p.c.Feed(p.b.Now(), frame(produceTo("t", id, 0, map[int32][]byte{0: batch}), 9, 100))
	owed := p.w.owed
	p.w.Unlock()
	p.b.Idle()
	p.w.Lock()
	defer p.w.Unlock()
	if err != nil || owed != len(batch) || p.w.owed != 0 {
		t.Errorf("the connection owed %d bytes and then %d, want %d and 0: %v", owed, p.w.owed, len(batch), err)
	}
}
