package httpapi

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/interop/sharing"
	"trine/internal/protocol/kafka/group"
	"trine/internal/protocol/kafka/kafkatest"
	"trine/internal/protocol/kafka/quota"
	"trine/internal/protocol/kafka/settings"
	"trine/internal/protocol/kafka/topics"
	"trine/internal/service/auth"
	"trine/internal/service/auth/authtest"
	"trine/internal/service/definitions/definitionstest"
	"trine/internal/service/httpjson"
)

// newCluster returns the operations of a cluster with three nodes.
func newCluster(t *testing.T) (*kafkatest.Node, *Operations, definitionstest.Cluster) {
	n := kafkatest.NewNode(t)
	nodes := n.Cluster().Nodes()
	nodes[0].Voter = true
	for id := 2; id <= 3; id++ {
		nodes = append(nodes, core.NodeInfo{Peer: core.Peer{Node: core.NodeID(id), Disk: core.DiskID(id)}, Alive: true, Voter: true})
	}
	n.Broker.SetNodes(nodes)
	o := &Operations{Node: n.Node, Topics: n.Topics, Shares: sharing.Open(n.Core, n.Log), Quotas: new(quota.Book),
		GroupSettings: new(settings.GroupStore), GroupDefaults: new(group.Config).Shown()}
	n.Cluster().Watch(quota.Prefix, func(d []core.Document) { o.Quotas.Documents(d) })
	n.Cluster().Watch(settings.GroupPrefix, func(d []core.Document) { o.GroupSettings.Take(d) })
	n.Broker.Idle()
	return n, o, definitionstest.Cluster{T: t, Provider: Definitions{o}, Settle: n.Broker.Idle}
}

func TestAlterationIsPlannedAndAppliedAsAWhole(t *testing.T) {
	n, o, c := newCluster(t)
	c.Apply(`{"kafka_topics": [{"name": "clicks", "partitions": 2, "replicas": 1}]}`)
	before, settings := c.Export(), map[string]*string{"min.insync.replicas": new("2")}
	for _, refused := range []Properties{{Partitions: new(1), Settings: settings}, {Copies: new(4), Settings: settings}} {
		_, err := o.Alter(t.Context(), "clicks", refused)
		authtest.Equal(t, "kind of error", core.KindOf(err), core.Invalid)
	}
	authtest.Equal(t, "definitions after the refusals", c.Export(), before)

	change := Properties{Partitions: new(3), Copies: new(3), Settings: settings}
	op := authtest.Must(o.Alter(t.Context(), "clicks", change))
	authtest.Equal(t, "planned fields", fmt.Sprint(op.Plan().Changes[0].Fields), "[{partitions 2 3} {replicas 1 3} {min.insync.replicas  2}]")
	authtest.Equal(t, "tolerated failures", *op.Plan().Changes[0].Survives, 1)
	authtest.Equal(t, "error", op.Apply(t.Context()), nil)
	n.Broker.Idle()
	authtest.Equal(t, "definitions", c.Export(),
		`{"kafka_topics":[{"name":"clicks","partitions":3,"replicas":3,"settings":{"min.insync.replicas":"2"}}]}`)
	authtest.Equal(t, "changes of a repetition", len(authtest.Must(o.Alter(t.Context(), "clicks", change)).Plan().Changes), 0)

	c.Apply(`{"kafka_topics": [{"name": "pinned"}]}`)
	pin := c.Apply(`{"kafka_topics": [{"name": "pinned", "replicas": 1}]}`)
	authtest.Equal(t, "fields of a factor that was the default", fmt.Sprint(pin.Changes[0].Fields), "[{replicas 1 (the default) 1}]")

	c.Apply(`{"kafka_topics": [{"name": "views", "partitions": 2, "replicas": 3}]}`)
	lowered := authtest.Must(o.Alter(t.Context(), "views", Properties{Copies: new(1)})).Plan()
	authtest.Equal(t, "deleted replicas", lowered.Replicas, 4)
	authtest.Equal(t, "tolerated failures with one replica", *lowered.Changes[0].Survives, 0)
}

type appended func(error)

func (done appended) Appended(_ uint64, _ core.Appended, err error) { done(err) }

func TestPlansCountTheMessagesThatAreDeleted(t *testing.T) {
	n, o, _ := newCluster(t)
	stream := n.Create("clicks").Stream(0)
	for _, age := range []time.Duration{3 * time.Hour, 2 * time.Hour, time.Minute} {
		record := core.Record{Stamp: n.Now().Wall - core.Stamp(age.Milliseconds()), Value: []byte("x")}
		authtest.Equal(t, "error", front.AwaitDone(t.Context(), func(done func(error)) {
			n.Core.Log().Append([]core.Append{{Stream: stream.ID, Records: []core.Record{record}, To: appended(done)}})
		}), nil)
	}
	for _, c := range []struct {
		name, value string
		messages    int64
		uncounted   bool
	}{
		{"retention.ms", "1000", 3, false}, {"retention.ms", "3600000", 2, true}, {"retention.ms", "-1", 0, false},
		{"retention.bytes", "1", 0, true}, {"cleanup.policy", "compact", 0, true}, {"segment.ms", "60000", 0, false},
	} {
		got := authtest.Must(o.Alter(t.Context(), "clicks", Properties{Settings: map[string]*string{c.name: &c.value}})).Plan().Changes[0]
		if got.Messages != c.messages || got.Uncounted != c.uncounted {
			t.Errorf("%s=%s: got %d messages and uncounted=%t, want %d and %t", c.name, c.value, got.Messages, got.Uncounted, c.messages, c.uncounted)
		}
	}
	authtest.Equal(t, "messages of the deletion", authtest.Must(o.Delete(t.Context(), "clicks")).Plan().Messages, 3)
}

func TestTopicSurvivesDryRunsAndRequestsForAnotherProtocol(t *testing.T) {
	n, o, _ := newCluster(t)
	n.Create("orders")
	gate := authtest.Must(auth.New(n.Cluster(), auth.Options{HashCost: auth.MinHashCost}))
	server := httptest.NewServer(httpjson.API{Gate: gate, Cluster: n.Cluster()}.Handler(Routes(o, gate)...))
	defer server.Close()
	for _, c := range []struct {
		query  string
		status int
		exists bool
	}{{"protocol=rocketmq", 400, true}, {"dry_run=true", 200, true}, {"protocol=kafka", 204, false}, {"protocol=kafka", 404, false}} {
		request := authtest.Must(http.NewRequest(http.MethodDelete, server.URL+Path+"?name=orders&"+c.query, nil))
		request.SetBasicAuth("guest", "guest")
		response := authtest.Must(http.DefaultClient.Do(request))
		response.Body.Close()
		authtest.Equal(t, "status with "+c.query, response.StatusCode, c.status)
		authtest.Equal(t, "existence after "+c.query, n.Topics.Exists("orders"), c.exists)
	}
}

func TestExportedDefinitionsReproduceTheCluster(t *testing.T) {
	n, _, source := newCluster(t)
	n.Create(topics.ConsumerOffsets)
	source.Apply(`{"kafka_topics": [{"name": "clicks", "partitions": 2, "settings": {"retention.ms": 60000, "preallocate": true}}],
		"kafka_groups": [{"name": "jobs", "settings": {"share.auto.offset.reset": "earliest"}}], "kafka_broker_settings": {"log.retention.ms": 1000},
		"kafka_quotas": [{"entity": {"user": "app", "client-id": null}, "limits": {"producer_byte_rate": 1024}}]}`)
	want := `{"kafka_broker_settings":{"log.retention.ms":"1000"},"kafka_groups":[{"name":"jobs","settings":{"share.auto.offset.reset":"earliest"}}],` +
		`"kafka_quotas":[{"entity":{"client-id":null,"user":"app"},"limits":{"producer_byte_rate":1024}}],` +
		`"kafka_topics":[{"name":"clicks","partitions":2,"settings":{"preallocate":"true","retention.ms":"60000"}}]}`
	authtest.Equal(t, "export", source.Export(), want)
	_, _, target := newCluster(t)
	target.Apply(want)
	authtest.Equal(t, "export of the copy", target.Export(), want)

	target.Refuses(`{"kafka_topics": [{"name": "new"}, {"name": "clicks", "partitions": 1}]}`, "entry 2 of kafka_topics")
	target.Refuses(`{"kafka_topics": [{"name": "a.b"}, {"name": "a_b"}]}`, "only in '.' and '_'")
	target.Refuses(`{"kafka_topics": [{"name": "a"}, {"name": "a"}]}`, "also defines")
	target.Refuses(`{"kafka_quotas": [{"entity": {"user": "app"}, "limits": {"speed": 1}}]}`, "speed")
	target.Prune = true
	plan := target.Apply(`{"kafka_topics": [], "kafka_groups": [], "kafka_quotas": [], "kafka_broker_settings": {}}`)
	authtest.Equal(t, "warnings about the kept topic and group", len(plan.Warnings), 2)
	target.Apply(`{"kafka_topics": [{"name": "clicks"}], "kafka_groups": [{"name": "jobs"}]}`)
	authtest.Equal(t, "export without settings", target.Export(), `{"kafka_topics":[{"name":"clicks","partitions":2}]}`)
}

func TestManyTopicsAreCreatedInFewTransactions(t *testing.T) {
	n, _, c := newCluster(t)
	var entries []string
	for i := range 1000 {
		entries = append(entries, fmt.Sprintf(`{"name": "team.topic_%d"}`, i))
	}
	c.Apply(`{"kafka_topics": [` + strings.Join(entries, ",") + `]}`)
	revisions := map[core.Revision]bool{}
	for _, topic := range n.Topics.All() {
		revisions[topic.Revision] = true
	}
	if topics := len(n.Topics.All()); topics != len(entries) || len(revisions) < 2 || len(revisions) > 20 {
		t.Errorf("got %d topics in %d transactions, want %d in 2 to 20", topics, len(revisions), len(entries))
	}
	c.Refuses(`{"kafka_topics": [{"name": "team_topic.7"}]}`, "collides with existing topic: team.topic_7")
}
