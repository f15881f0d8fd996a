package main

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"trine/internal/service/monitor"
)

// TestGroupsShowTheirLagAndGoOnFromElsewhere: a consumer of Kafka reads a part; then an operator looks, moves the group
// and deletes it.
func TestGroupsShowTheirLagAndGoOnFromElsewhere(t *testing.T) {
	p := startOn(t, "127.0.91.1")
	w := web{t, p.at["http"]}
	ctx, cancel := context.WithTimeout(t.Context(), scriptMax)
	defer cancel()
	client := func(opts ...kgo.Opt) *kgo.Client {
		c, err := kgo.NewClient(append(opts, kgo.SeedBrokers(p.at["kafka"]))...)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(c.Close)
		return c
	}
	out := client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if _, err := kadm.NewClient(out).CreateTopic(ctx, 2, 1, nil, "clicks"); err != nil {
		t.Fatal(err)
	}
	old := time.Now().Add(-time.Hour)
	for i := range 10 {
		r := &kgo.Record{Topic: "clicks", Partition: int32(i % 2), Value: []byte("x"), Timestamp: old.Add(time.Duration(i) * time.Minute)}
		if err := out.ProduceSync(ctx, r).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	in := client(kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("clicks"), kgo.ClientID("biller"), kgo.DisableAutoCommit(),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	for got := 0; got < 10; {
		fs := in.PollFetches(ctx)
		if err := fs.Err(); err != nil {
			t.Fatal(err)
		}
		got += fs.NumRecords()
	}
	if err := in.CommitRecords(ctx, &kgo.Record{Topic: "clicks", Partition: 0, Offset: 1}, // partition 0 up to 2 of 5
		&kgo.Record{Topic: "clicks", Partition: 1, Offset: 4}); err != nil {
		t.Fatal(err)
	}
	group := func() (g monitor.Group) {
		t.Helper()
		w := web{t, w.at}
		if err := json.Unmarshal([]byte(w.ask("guest", "GET", "/api/trine/v1/group?protocol=kafka&name=billing", "", 200)), &g); err != nil {
			t.Fatal(err)
		}
		return g
	}
	var g monitor.Group
	for ctx.Err() == nil && (g.Lag == nil || *g.Lag != 3 || g.State != "stable") { // figures are of the last seconds
		g = group()
		time.Sleep(100 * time.Millisecond)
	}
	if g.Lag == nil || *g.Lag != 3 || g.MemberCount != 1 || g.Members[0].Client != "biller" || g.Members[0].Partitions != 2 ||
		len(g.Partitions) != 2 || g.Topics[0] != "clicks" {
		t.Fatalf("%+v", g)
	}
	if age := time.Duration(*g.LagMs) * time.Millisecond; age < 55*time.Minute || age > 57*time.Minute {
		t.Errorf("the first message that it has not read is %v old", age)
	}
	list := w.ask("guest", "GET", "/api/trine/v1/groups?sort=-lag&protocol=kafka&name=BILL", "", 200)
	if !strings.Contains(list, `"lag": 3`) || strings.Contains(list, `"members"`) {
		t.Errorf("listed as %s", list)
	}
	reset := `{"protocol":"kafka","name":"billing","topic":"clicks","to":"first"%s}`
	w.ask("guest", "POST", "/api/trine/v1/group/offsets", fmt.Sprintf(reset, ""), 409)
	w.ask("guest", "DELETE", "/api/trine/v1/group?protocol=kafka&name=billing", "", 409)
	if dry := w.ask("guest", "POST", "/api/trine/v1/group/offsets", fmt.Sprintf(reset, `,"dry_run":true`), 200); !strings.Contains(dry,
		`"again": 5`) || !strings.Contains(dry, "the group has 1 active member") || !strings.Contains(dry, `"applied": false`) {
		t.Errorf("a dry run says %s", dry)
	}
	in.Close()
	w.ask("guest", "PUT", "/api/users/ann", `{"password":"ann","tags":"management"}`, 201)
	w.ask("ann", "GET", "/api/trine/v1/group?protocol=kafka&name=billing", "", 404)
	w.ask("ann", "POST", "/api/trine/v1/group/offsets", fmt.Sprintf(reset, ""), 403)
	w.ask("ann", "DELETE", "/api/trine/v1/group?protocol=kafka&name=billing", "", 403)
	if page := w.ask("ann", "GET", "/api/trine/v1/groups", "", 200); !strings.Contains(page, `"total_count": 0`) {
		t.Errorf("ann sees %s", page)
	}
	for _, c := range []struct {
		ask    string
		status int
		want   int64 // offset of partition 0
	}{
		{fmt.Sprintf(reset, ""), 200, 0},
		{`{"protocol":"kafka","name":"billing","topic":"clicks","to":"last","partitions":[0]}`, 200, 5},
		{`{"protocol":"kafka","name":"billing","to":"offset","offset":99}`, 200, 5},
		{fmt.Sprintf(`{"protocol":"kafka","name":"billing","topic":"clicks","to":"time","time":%d}`, old.Add(3*time.Minute).UnixMilli()), 200, 2},
		{`{"protocol":"kafka","name":"billing","topic":"none","to":"last"}`, 404, 2},
		{`{"protocol":"kafka","name":"none","topic":"clicks","to":"last"}`, 404, 2},
		{`{"protocol":"kafka","name":"billing","topic":"clicks","to":"middle"}`, 400, 2},
		{`{"protocol":"amqp","name":"billing","topic":"clicks","to":"last"}`, 400, 2},
	} {
		w.ask("guest", "POST", "/api/trine/v1/group/offsets", c.ask, c.status)
		at, err := kadm.NewClient(out).FetchOffsets(ctx, "billing")
		if o, _ := at.Lookup("clicks", 0); err != nil || o.At != c.want {
			t.Errorf("%s: clients go on at %d, want %d (%v)", c.ask, o.At, c.want, err)
		}
	}
	w.ask("guest", "DELETE", "/api/trine/v1/group?protocol=kafka&name=billing", "", 204)
	w.ask("guest", "DELETE", "/api/trine/v1/group?protocol=kafka&name=billing", "", 404)
}
