package httpapi_test

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/front/fronttest"
	"trine/internal/protocol/rocketmq"
	"trine/internal/protocol/rocketmq/httpapi"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/service/auth/authtest"
	"trine/internal/service/definitions/definitionstest"
)

func newCluster(t *testing.T, brokers int) (*httpapi.Operations, definitionstest.Cluster) {
	b := fronttest.New(fronttest.Nodes(brokers))
	t.Cleanup(b.Close)
	nodes := b.Cluster().Nodes()
	for i := range nodes {
		nodes[i].Addresses, nodes[i].Voter = map[string]string{topology.AddressName: "127.0.0.1:10911"}, true
	}
	b.SetNodes(nodes)
	f := rocketmq.New(b, rocketmq.Options{Log: slog.New(slog.DiscardHandler)})
	t.Cleanup(f.Close)
	b.Idle()
	o := &httpapi.Operations{Core: b, Admin: f.Admin}
	return o, definitionstest.Cluster{T: t, Provider: httpapi.Definitions{Operations: o}, Settle: b.Idle}
}

func TestExportedDefinitionsReproduceTheCluster(t *testing.T) {
	_, source := newCluster(t, 2)
	source.Apply(`{"rocketmq_topics": [{"name": "%RETRY%billing"}, {"name": "local", "brokers": ["broker-1"], "ordered": true},
			{"name": "orders", "message_type": "fifo", "queues": 2, "settings": {"reserve.time": 24},
				"broker_overrides": {"broker-2": {"write_queues": 1, "permission": "r"}}}],
		"rocketmq_groups": [{"name": "billing", "forbidden_topics": ["local"], "settings": {"consumeMessageOrderly": true, "groupRetryPolicy": "1m"}}]}`)
	want := `{"rocketmq_groups":[{"name":"billing","settings":{"consumeMessageOrderly":"true","groupRetryPolicy":"1m0s"},"forbidden_topics":["local"]}],` +
		`"rocketmq_topics":[{"name":"local","queues":8,"permission":"rw","ordered":true,"brokers":["broker-1"]},` +
		`{"name":"orders","message_type":"fifo","queues":2,"permission":"rw",` +
		`"broker_overrides":{"broker-2":{"read_queues":2,"write_queues":1,"permission":"r"}},"settings":{"reserve.time":"24"}}]}`
	authtest.Equal(t, "export", source.Export(), want)
	_, larger := newCluster(t, 3)
	larger.Apply(want)
	authtest.Equal(t, "export of the copy", larger.Export(), want)

	source.Refuses(`{"rocketmq_topics": [{"name": "new"}, {"name": "orders", "message_type": "delay"}]}`, "its message type is fifo")
	source.Refuses(`{"rocketmq_topics": [{"name": "orders", "brokers": ["broker-1"]}]}`, "would delete messages")
	source.Refuses(`{"rocketmq_groups": [{"name": "new", "settings": {"retries": 1}}]}`, "unknown setting")
	source.Prune = true
	plan := source.Apply(`{"rocketmq_topics": [{"name": "orders", "permission": "rw"}], "rocketmq_groups": [{"name": "billing", "forbidden_topics": []}]}`)
	authtest.Equal(t, "warnings about the kept topic", len(plan.Warnings), 1)
	for _, change := range plan.Changes {
		authtest.Equal(t, "access that "+change.Name+" widens", len(change.Widens), 1)
	}
	if got := source.Export(); strings.Contains(got, "settings") || !strings.Contains(got, `"write_queues":1`) || !strings.Contains(got, "local") {
		t.Errorf("got %s, want default settings, and unchanged queues and topics", got)
	}
}

func TestTopicsOfOneTransactionHaveDistinctQueueNumbers(t *testing.T) {
	o, c := newCluster(t, 1)
	var entries []string
	for i := range 200 {
		entries = append(entries, fmt.Sprintf(`{"name": "t%d"}`, i))
	}
	c.Apply(`{"rocketmq_topics": [` + strings.Join(entries, ",") + `]}`)
	numbers := map[uint32]bool{}
	for _, name := range o.Admin.View().Topics() {
		for _, n := range o.Admin.View().Topic([]byte(name)).Parts[0].Numbers {
			numbers[n] = true
		}
	}
	authtest.Equal(t, "queue numbers", len(numbers), len(entries)*topology.QueuesTemplate)
}

func TestCreationDoesNotReplaceATopicThatWasCreatedAfterItsPlan(t *testing.T) {
	o, c := newCluster(t, 1)
	op := authtest.Must(o.CreateTopic(t.Context(), httpapi.NewTopic{Name: "orders"}))
	c.Apply(`{"rocketmq_topics": [{"name": "orders", "permission": "r"}]}`)
	authtest.Equal(t, "kind of error", core.KindOf(op.Apply(t.Context())), core.Exist)
}

func TestBrokerPlanCountsDeletedReplicas(t *testing.T) {
	o, c := newCluster(t, 3)
	replicate := authtest.Must(o.AlterBroker(t.Context(), "broker-1", httpapi.BrokerChange{Mode: topology.ModeDLedger}))
	authtest.Equal(t, "failures that dledger tolerates", *replicate.Plan().Changes[0].Survives, 1)
	authtest.Equal(t, "error", replicate.Apply(t.Context()), nil)
	c.Apply(`{"rocketmq_topics": [{"name": "orders", "queues": 2, "brokers": ["broker-1"]}]}`)
	repeated := authtest.Must(o.AlterBroker(t.Context(), "broker-1", httpapi.BrokerChange{Mode: topology.ModeDLedger})).Plan()
	authtest.Equal(t, "changes of a repetition", len(repeated.Changes), 0)
	single := authtest.Must(o.AlterBroker(t.Context(), "broker-1", httpapi.BrokerChange{Mode: topology.ModeSingle})).Plan()
	authtest.Equal(t, "deleted replicas", single.Replicas, 4)
}
