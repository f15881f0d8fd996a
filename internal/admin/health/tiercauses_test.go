package health

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/front/interop/sharing"
	"trine/internal/service/monitor"
	"trine/internal/service/tier"
)

// tieredFacts describes three partitions: one whose leader was rebuilt, one that is entirely local, and one without tiering.
func tieredFacts() *tierFacts {
	f := &tierFacts{}
	for i, name := range []string{"kafka/clicks/0", "kafka/views/0", "kafka/plain/0"} {
		st := on(name, core.InSync(3, 2, core.FlushLazy), false, 2, 1, 3)
		st.ID, st.Keep.Tier.Upload = core.StreamID(i+1), i < 2
		f.streams = append(f.streams, st)
	}
	f.tiers = map[core.StreamID]*monitor.Tier{
		1: {TierSizes: monitor.TierSizes{RemoteBytes: 5000, RemoteOnlyBytes: 4000, UploadLagBytes: 2e6}, First: 10, FirstLocal: 200, Released: 100},
		2: {TierSizes: monitor.TierSizes{RemoteBytes: 700, UploadLagBytes: 1e6}, First: 5, FirstLocal: 5},
	}
	f.transactions = map[core.StreamID]monitor.Blocker{1: {ID: "billing 7", Offset: 300}}
	return f
}

func TestTierFaultsAreNamedWithRemedies(t *testing.T) {
	const url = "s3://b/p"
	with := func(s tier.Status) *NodeTier { s.URL = url; return &NodeTier{Status: s} }
	problems := func(all ...tier.Problem) *NodeTier { return with(tier.Status{Problems: all}) }
	overdue := tier.Problem{Stream: 1, Name: "kafka/clicks/0", UploadDelayMs: 130_000}
	blockedAt := func(o core.Offset) tier.Problem { p := overdue; p.OpenTransaction = &o; return p }
	damage := func(stream core.StreamID, firsts ...core.Offset) *NodeTier {
		n := with(tier.Status{})
		for _, first := range firsts {
			key := fmt.Sprint("k", first)
			n.Damage = append(n.Damage, tier.Damage{Stream: stream, First: first, Last: first + 9, Key: key, Reason: "GET " + key + ": missing"})
		}
		return n
	}
	for name, c := range map[string]struct {
		second, third *NodeTier // nil for the third node means healthy
		causes, next  string
	}{
		"healthy":   {second: with(tier.Status{})},
		"no bucket": {nil, nil, "node 2: no bucket is configured, so it cannot upload records or read history", "start every node with the same --tier-url"},
		"other bucket": {&NodeTier{Status: tier.Status{URL: "s3://c"}}, nil,
			"node 2: its bucket is s3://c, but that of node 1 is s3://b/p", "start every node with the same --tier-url"},
		"unavailable": {&NodeTier{tier.Status{URL: url, Error: "timeout", FailingMs: 90_000, Problems: []tier.Problem{overdue}}, 3 * 3_600_000},
			with(tier.Status{Error: "denied", FailingMs: 4000}),
			"node 2: bucket s3://b/p unavailable for 1 min (timeout); upload lag 3.0 MB; at the current rate, the disk will be full in about 3 h|" +
				"node 3: bucket s3://b/p unavailable for 4 s (denied)", "check the bucket, its endpoint and the credentials with trine doctor"},
		"overdue": {problems(overdue, overdue), nil, "node 2: uploads of topic \"clicks\" partition 0 and 1 more are overdue by 2 min",
			"check the bandwidth from node 2 to the bucket, and its --tier-upload-rate"},
		"failing": {problems(tier.Problem{Name: "kafka/views/0", Error: "denied"}), nil, "node 2: tiered storage keeps failing for topic \"views\" partition 0 (denied)",
			"see the log of node 2, and check the bucket's permissions with trine doctor"},
		"transaction": {problems(blockedAt(300)), nil,
			`node 2: uploads of topic "clicks" partition 0 have been blocked for 2 min by transaction "billing 7" at offset 300`,
			"if the producer will not complete its transaction, run trine transaction abort 'billing 7'"},
		"a later transaction is not blamed": {problems(blockedAt(250)), nil,
			"node 2: uploads of topic \"clicks\" partition 0 have been blocked for 2 min by an open transaction at offset 250",
			"find the open transaction with trine transaction list"},
		"damage that two nodes found": {damage(1, 90), damage(1, 90),
			"node 2: offsets 90 to 99 of topic \"clicks\" partition 0 are in the damaged object s3://b/p/k90 (missing)",
			"restore s3://b/p/k90, or delete the records of topic \"clicks\" partition 0 below offset 100"},
		"damage that a replica may cover": {damage(1, 100, 110, 120), nil,
			"node 2: offsets 100 to 109 of topic \"clicks\" partition 0 are in the damaged object s3://b/p/k100 (missing); 2 more objects are damaged",
			"restore s3://b/p/k100, or make a replica that still has the records the leader with trine stream move, " +
				"or delete the records of topic \"clicks\" partition 0 below offset 110"},
		"throttled": {problems(tier.Problem{Name: "kafka/clicks/0", UploadDelayMs: 130_000, ThrottledMs: 9000}), nil,
			"node 2: producers of topic \"clicks\" partition 0 have been throttled for 9 s, because uploads to the bucket cannot keep up with them",
			"check the bandwidth from node 2 to the bucket, and its --tier-upload-rate, or raise the local retention"},
		"unreadable objects": {with(tier.Status{Unreadable: damage(1, 90).Damage}), with(tier.Status{Unreadable: damage(1, 90, 100).Damage}),
			"node 2: offsets 90 to 99 of topic \"clicks\" partition 0 cannot be read from the object s3://b/p/k90 (missing); 1 more object cannot be read",
			"check the object's storage class and permissions, and the bucket with trine doctor"},
		"damage of a deleted stream": {second: damage(9, 0)},
	} {
		nodes, f := three("alive", "alive", "alive"), tieredFacts()
		if c.third == nil {
			c.third = with(tier.Status{})
		}
		said := answering(nodes)
		said.buckets = map[core.NodeID]*NodeTier{1: with(tier.Status{}), 2: c.second, 3: c.third}
		h := looked(nodes, f.streams, said)
		h.addTier(said, f, 1)
		var causes []string
		for _, cause := range h.Causes {
			causes = append(causes, cause.Text)
		}
		if got, next := strings.Join(causes, "|"), strings.Join(h.Next, "|"); got != c.causes || next != c.next {
			t.Errorf("%s:\ngot  %s\nwant %s\ngot  %s\nwant %s", name, got, c.causes, next, c.next)
		}
		if (h.Verdict == OK) != (c.causes == "") || len(h.Reasons) != len(causes) || !h.OKLocally() {
			t.Errorf("%s: verdict %s, reasons %v", name, h.Verdict, h.Reasons)
		}
	}
}

func TestBucketIsRequiredOnlyOfDataNodesThatAnswer(t *testing.T) {
	nodes, f := three("alive", "alive", "alive"), tieredFacts()
	nodes[2].Witness = true
	said := answering([]core.NodeInfo{nodes[0], nodes[2]})
	said.buckets = map[core.NodeID]*NodeTier{1: {Status: tier.Status{URL: "s3://b"}}}
	h := looked(nodes, nil, said)
	if h.addTier(said, f, 1); len(h.Causes) > 0 {
		t.Errorf("got %v", h.Causes)
	}
}

func TestReportWithoutTieredStorageIsUnchanged(t *testing.T) {
	nodes, streams := three("alive", "alive", "alive"), tieredFacts().streams[2:]
	got, want := looked(nodes, streams, answering(nodes)), looked(nodes, streams, answering(nodes))
	got.addTier(answering(nodes), &tierFacts{streams: streams}, 5)
	if got.At = want.At; !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestBucketRiskListsRemoteHistory(t *testing.T) {
	f := tieredFacts()
	except := func(hidden string) func(sharing.Protocol, string, string) bool {
		return func(_ sharing.Protocol, _, name string) bool { return name != hidden }
	}
	r := f.risk(5, except(""))
	if !reflect.DeepEqual(r.Unreadable, []RemoteHistory{{"kafka/clicks/0", 10, 199, 4000}}) || r.RemoteBytes != 5700 || r.UnknownCount != 0 {
		t.Errorf("got %+v", *r)
	}
	if r := f.risk(5, except("clicks")); r.UnreadableCount != 0 || r.RemoteBytes != 700 {
		t.Errorf("for a user who may not see the topic: %+v", *r)
	}
	delete(f.tiers, 1)
	if r := f.risk(5, except("")); r.UnknownCount != 1 {
		t.Errorf("without the leader's report: %+v", *r)
	}
}
