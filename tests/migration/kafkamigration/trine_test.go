//go:build full

package kafkamigration

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/tests/support/nodes"
)

// scenario is a migration from a second Trine cluster. Its steps depend on each other.
type scenario struct {
	migration
	sourceNodes *nodes.Cluster
	oldProducer *kgo.Client // got its ID from the target before the link was created
}

const (
	createLink = "trine link create " + linkName + " --from-user link --from "
	cutover    = "trine link cutover " + linkName + " --yes "
)

func TestMigrationFromTrine(t *testing.T) {
	s := &scenario{}
	s.sourceNodes, s.source = startTrine(t, "127.0.1.1", 1)
	s.trine, s.target = startTrine(t, "127.0.0.1", 3)
	s.source.prepareSource(t)
	s.target.createUser(t, "app")
	s.oldProducer = s.target.client(t)
	s.target.createTopic(t, "taken", 1)
	produce(t, s.oldProducer, "taken", 1)
	for _, step := range []struct {
		name string
		run  func(*testing.T)
	}{
		{"wrong addresses and logins are explained", s.badLinks},
		{"topics are copied at the same offsets", s.copyTopics},
		{"ACLs are copied without widening access", s.copyACLs},
		{"writes are forwarded", s.forward},
		{"groups wait until they have left the source", s.moveGroups},
		{"a paused link copies nothing", s.pause},
		{"a cutover finds clients on the source", s.obstacles},
		{"an interrupted cutover is undone", s.interruptedCutovers},
		{"a cutover under load loses nothing", s.cutoverUnderLoad},
		{"topics that the source has lost are kept", s.lostTopics},
		{"deletion requires a cutover or force", s.deletion},
	} {
		if !t.Run(step.name, step.run) {
			return
		}
	}
}

func (s *scenario) badLinks(t *testing.T) {
	s.expect(t, false, "TRINE_FROM_PASSWORD=wrong "+createLink+"kafka://127.0.1.1", `refused the login of user "link"`)
	s.expect(t, false, createLink+"kafka://127.0.1.1:1", "failed to connect to 127.0.1.1:1: connection refused")
	s.expect(t, false, createLink+"kafka+tls://127.0.1.1", "TLS handshake with 127.0.1.1:9092 failed")
	s.expect(t, false, createLink+"kafka://127.0.1.1:5672", "check that the address is a Kafka listener")
	s.expect(t, false, createLink+"kafka://127.0.1.1 --from-mechanism GSSAPI", "unknown SASL mechanism")
	s.expect(t, false, createLink+"kafka://127.0.1.1 --queue orders", "does not use --queue")
	s.expect(t, false, "TRINE_FROM_PASSWORD= trine link create self --from kafka://127.0.0.1", "same cluster ID")

	s.expect(t, true, createLink+"kafka://127.0.1.1 --topic misspelled")
	s.awaitStatus(t, "the link copies no topics")
	s.expect(t, false, cutover, "has no topics to cut over")
	s.expect(t, true, "trine link delete "+linkName+" --yes")
}

func (s *scenario) copyTopics(t *testing.T) {
	ctx, direct := limited(t), s.source.client(t, as("app"))
	s.source.createTopic(t, "app-plain", 3, "retention.ms=-1")
	s.source.createTopic(t, "app-trimmed", 1)
	s.source.createTopic(t, "app-emptied", 1)
	s.source.createTopic(t, "app-transactions", 2)
	s.source.createTopic(t, "app-stamped", 1, "message.timestamp.type=LogAppendTime")
	s.source.createTopic(t, "taken", 1)
	for _, topic := range []string{"app-plain", "app-trimmed", "app-emptied"} {
		produce(t, direct, topic, 100)
	}
	var starts kadm.Offsets
	starts.AddOffset("app-trimmed", 0, 33, -1) // within a batch
	starts.AddOffset("app-emptied", 0, 100, -1)
	_, err := s.source.admin.DeleteRecords(ctx, starts)
	check(t, err)
	transactional := s.source.client(t, as("app"), kgo.TransactionalID("copied"))
	for _, end := range []kgo.TransactionEndTry{kgo.TryCommit, kgo.TryAbort, kgo.TryCommit} {
		check(t, transactional.BeginTransaction())
		produce(t, transactional, "app-transactions", 20)
		check(t, transactional.EndTransaction(ctx, end))
	}

	s.expect(t, true, createLink+"kafka://127.0.1.1")
	s.awaitStatus(t, "ready true", "kafka topic taken: not copied: this cluster has its own topic")
	if out, _ := s.run("trine link status " + linkName + " --json"); strings.Contains(out, password) {
		t.Errorf("the status contains the password: %s", out)
	}
	_, err = s.source.admin.UpdatePartitions(ctx, 4, "app-plain")
	check(t, err)
	s.source.createTopic(t, "app-late", 1, "cleanup.policy=compact")
	produce(t, direct, "app-late", 5)
	produce(t, s.source.client(t, as("app")), "app-plain", 100)
	for _, topic := range []string{"app-plain", "app-trimmed", "app-emptied", "app-transactions", "app-late"} {
		s.checkCopy(t, topic)
	}
	if a, b := s.target.setting(t, "app-plain", "retention.ms"), s.target.setting(t, "app-late", "cleanup.policy"); a != "-1" || b != "compact" {
		t.Errorf("got the settings %q and %q, want -1 and compact", a, b)
	}
	if _, err := s.target.admin.DeleteTopic(ctx, "app-plain"); !errors.Is(err, kerr.PolicyViolation) {
		t.Errorf("deleting a following topic: got %v", err)
	}
}

func (s *scenario) copyACLs(t *testing.T) {
	s.awaitStatus(t, "administrative permissions are not copied")
	var acls string
	eventually(t, func() error {
		if acls = s.target.acls(t); !strings.Contains(acls, "ALLOW User:link READ TOPIC LITERAL app-late\n") {
			return fmt.Errorf("the wildcard was not narrowed to the new topic:\n%s", acls)
		}
		return nil
	})
	if !strings.Contains(acls, "ALLOW User:app WRITE TOPIC PREFIXED app-\n") || strings.Contains(acls, "TOPIC LITERAL *") ||
		strings.Contains(acls, "taken") || strings.Contains(acls, "CLUSTER") {
		t.Errorf("got the ACLs:\n%s", acls)
	}
}

func (s *scenario) forward(t *testing.T) {
	ctx := limited(t)
	idempotent, leaderOnly := &writer{name: "idempotent", topic: "app-plain"}, &writer{name: "leader", topic: "app-plain"}
	idempotent.start(t, s.target, kgo.ProducerBatchMaxBytes(512))
	leaderOnly.start(t, s.target, kgo.DisableIdempotentWrite(), kgo.RequiredAcks(kgo.LeaderAck()))
	for _, w := range []*writer{idempotent, leaderOnly} {
		awaitProgress(t, w.name, w.count)
		w.stop()
		w.checkStored(t, s.source.read(t, "app-plain", kgo.ReadUncommitted()))
	}
	s.checkCopy(t, "app-plain")

	produce(t, s.target.client(t, as("app")), "app-stamped", 1)
	s.expect(t, true, "echo command | trine produce app-stamped")
	unacknowledged := s.target.client(t, as("app"), kgo.DisableIdempotentWrite(), kgo.RequiredAcks(kgo.NoAck()), kgo.ProducerLinger(0))
	for i := range 200 {
		check(t, unacknowledged.ProduceSync(ctx, &kgo.Record{Topic: "app-stamped", Value: fmt.Append(nil, i)}).FirstErr())
	}
	eventually(t, func() error {
		log := s.source.read(t, "app-stamped", kgo.ReadUncommitted())
		for i := range 200 {
			if r := log[position{0, int64(i + 2)}]; r == nil || string(r.Value) != fmt.Sprint(i) {
				return fmt.Errorf("record %d with acks=0 is %s", i, describe(r))
			}
		}
		return nil
	})

	s.target.createUser(t, "reader")
	s.target.createACLs(t, allow("reader", kadm.OpRead).Topics("app-plain"), allow("reader", kadm.OpWrite).Topics("taken"))
	for client, want := range map[*kgo.Client]error{s.oldProducer: nil, // the source cannot have issued its ID
		s.target.client(t, as("reader")): kerr.TopicAuthorizationFailed} {
		if err := client.ProduceSync(ctx, &kgo.Record{Topic: "app-plain"}).FirstErr(); !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
	}
}

// fetchOffset sends the request with which a standalone consumer starts.
func fetchOffset(ctx context.Context, client *kgo.Client, group, topic string) (int64, error) {
	q := kmsg.NewPtrOffsetFetchRequest()
	q.Group, q.Topics = group, []kmsg.OffsetFetchRequestTopic{{Topic: topic, Partitions: []int32{0}}}
	response, err := q.RequestWith(ctx, client)
	if err != nil {
		return 0, err
	}
	if err := kerr.ErrorForCode(response.ErrorCode); err != nil {
		return 0, err
	}
	return response.Topics[0].Partitions[0].Offset, nil
}

func (s *scenario) commit(t *testing.T, group, topic string, offset int64) {
	var offsets kadm.Offsets
	offsets.AddOffset(topic, 0, offset, -1)
	check(t, s.source.admin.CommitAllOffsets(limited(t), group, offsets))
}

// awaitOffset reads a group's offset on the target as a monitoring tool does.
func (s *scenario) awaitOffset(t *testing.T, group, topic string, want int64) {
	t.Helper()
	eventually(t, func() error {
		offsets, err := s.target.admin.FetchOffsets(t.Context(), group)
		if got, _ := offsets.Lookup(topic, 0); got.At != want {
			return fmt.Errorf("group %s has the offset %d (%v), want %d", group, got.At, err, want)
		}
		return nil
	})
}

func (s *scenario) moveGroups(t *testing.T) {
	ctx, impatient := limited(t), s.target.client(t, as("app"), kgo.RequestRetries(0))
	s.commit(t, "app-standalone", "app-trimmed", 40)
	s.awaitOffset(t, "app-standalone", "app-trimmed", 40)
	s.commit(t, "app-standalone", "app-trimmed", 50)
	if _, err := fetchOffset(ctx, impatient, "app-standalone", "app-trimmed"); !errors.Is(err, kerr.CoordinatorLoadInProgress) {
		t.Fatalf("a standalone consumer that is active on the source: got %v", err)
	}

	w := &writer{name: "groups", topic: "app-plain"}
	w.start(t, s.source)
	groups := []*group{{name: "app-classic", topic: w.topic}, {name: "app-modern", topic: w.topic, modern: true}}
	var old, moved []member
	for _, g := range groups {
		old = append(old, g.start(t, s.source))
		awaitProgress(t, g.name, old[len(old)-1].received)
		moved = append(moved, g.start(t, s.target))
	}
	s.awaitStatus(t, "app-classic: has members on the source", "app-modern: has members on the source")
	if listed, _ := s.source.admin.ListGroupsByType(ctx, []string{"consumer"}); len(listed) != 1 {
		t.Errorf("got the groups %v with the new protocol, want one", listed)
	}
	for i, g := range groups {
		if n := moved[i].received(); n > 0 {
			t.Errorf("group %s received %d records while it had members on the source", g.name, n)
		}
		old[i].stop()
	}
	for i, g := range groups {
		awaitProgress(t, g.name, moved[i].received)
	}
	w.stop()
	log := s.source.read(t, w.topic, kgo.ReadCommitted())
	for i, g := range groups {
		if duplicates := g.awaitAll(t, log); duplicates > 0 {
			t.Errorf("group %s received %d records twice", g.name, duplicates)
		}
		moved[i].stop()
	}

	eventually(t, func() error {
		offset, err := fetchOffset(ctx, impatient, "app-standalone", "app-trimmed")
		if err == nil && offset != 50 {
			t.Fatalf("the standalone consumer starts at offset %d, want 50", offset)
		}
		return err
	})
	s.commit(t, "app-standalone", "app-trimmed", 60)
	s.awaitStatus(t, "app-standalone: moved: the group has moved to this cluster, but was used on the source again")
	s.awaitOffset(t, "app-standalone", "app-trimmed", 50)
}

func (s *scenario) pause(t *testing.T) {
	s.expect(t, true, "trine link pause "+linkName)
	s.expect(t, false, cutover, "is paused")
	time.Sleep(time.Second) // for the last fetch
	produce(t, s.target.client(t, as("app")), "app-trimmed", 10)
	s.commit(t, "app-ahead", "app-trimmed", 110)
	impatient := s.target.client(t, as("app"), kgo.RequestRetries(0))
	for range 5 {
		if offset, err := fetchOffset(limited(t), impatient, "app-ahead", "app-trimmed"); err == nil {
			t.Fatalf("a group got the offset %d before the records were copied", offset)
		}
		time.Sleep(200 * time.Millisecond)
	}
	s.awaitOffset(t, "app-ahead", "app-trimmed", 100)
	s.expect(t, true, "trine link resume "+linkName)
	s.checkCopy(t, "app-trimmed")
	s.awaitOffset(t, "app-ahead", "app-trimmed", 110)
}

func (s *scenario) obstacles(t *testing.T) {
	w, g := &writer{name: "direct", topic: "app-late"}, &group{name: "app-left-behind", topic: "app-late"}
	w.start(t, s.source)
	awaitProgress(t, g.name, g.start(t, s.source).received)
	s.awaitStatus(t, "app-left-behind")
	s.expect(t, false, cutover+"--topic app-late", `a producer still writes to topic "app-late"`, `group "app-left-behind" has members`)
	s.expect(t, false, cutover+"--topic misspelled", "no topic of link")
	w.stop()

	anonymous := &writer{name: "no producer ID", topic: "app-emptied"}
	anonymous.start(t, s.source, kgo.DisableIdempotentWrite())
	s.expect(t, false, cutover+"--topic app-emptied", `a producer still writes to topic "app-emptied"`)
	anonymous.stop()

	var result struct{ Completed []string }
	check(t, s.trine.API("POST", "guest:guest", "trine/v1/links/"+linkName+"/cutover", `{"topics":["app-stamped"],"force":true}`, &result))
	if acls := s.source.acls(t); len(result.Completed) > 0 || strings.Contains(acls, "DENY") {
		t.Errorf("a cutover without consent completed %v, and left the ACLs:\n%s", result.Completed, acls)
	}
}

func (s *scenario) awaitFence(t *testing.T, topic string, want bool) {
	t.Helper()
	eventually(t, func() error {
		if acls := s.source.acls(t); strings.Contains(acls, fence(topic)) != want {
			return fmt.Errorf("want a fence: %t, got:\n%s", want, acls)
		}
		return nil
	})
}

// interruptedCutovers uses an open transaction to stop cutovers after they have fenced the source.
func (s *scenario) interruptedCutovers(t *testing.T) {
	const topic, stuck = "app-transactions", cutover + "--topic app-transactions --force "
	open := s.source.client(t, as("app"), kgo.TransactionalID("open"), kgo.TransactionTimeout(10*time.Minute))
	check(t, open.BeginTransaction())
	produce(t, open, topic, 10)
	w := &writer{name: "held", topic: topic}
	w.start(t, s.target)
	s.expect(t, false, cutover+"--topic "+topic, "a transaction is open")
	s.expect(t, false, stuck+"--timeout 2s", "cutover was aborted", "timed out")
	s.awaitFence(t, topic, false)
	awaitProgress(t, w.name, w.count)

	ended := make(chan error)
	go func() { _, err := s.run(stuck); ended <- err }()
	s.awaitFence(t, topic, true)
	s.expect(t, true, cutover+"--abort")
	if <-ended == nil {
		t.Error("an aborted cutover succeeded")
	}
	s.awaitFence(t, topic, false)
	awaitProgress(t, w.name, w.count)

	node := int(s.awaitStatus(t).Node)
	s.http = node % 3
	api := nodes.Cluster{Hosts: s.trine.Hosts[node-1:]} // the command would repeat the request
	go func() {
		ended <- api.API("POST", "guest:guest", "trine/v1/links/"+linkName+"/cutover",
			`{"topics":["app-transactions"],"force":true,"consent":true}`, nil)
	}()
	s.awaitFence(t, topic, true)
	s.trine.Do(t, "kill", node)
	<-ended
	s.awaitFence(t, topic, false)
	awaitProgress(t, w.name, w.count)
	s.trine.Do(t, "start", node)
	w.stop()
	check(t, open.EndTransaction(limited(t), kgo.TryCommit))
	s.checkCopy(t, topic)
	w.checkStored(t, s.target.read(t, topic, kgo.ReadCommitted()))
	if acls := s.target.acls(t); strings.Contains(acls, "DENY") {
		t.Errorf("the fence was copied:\n%s", acls)
	}
}

func (s *scenario) cutoverUnderLoad(t *testing.T) {
	ctx := limited(t)
	_, err := s.source.admin.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: "retention.ms", Value: kadm.StringPtr("86400000")}}, "app-plain")
	check(t, err)
	s.commit(t, "app-nightly", "app-plain", 7)
	writers := []*writer{{name: "moved", topic: "app-plain"}, {name: "plain", topic: "app-plain"},
		{name: "transactional", topic: "app-plain", transacts: true}}
	writers[0].start(t, s.target)
	writers[1].start(t, s.target, kgo.DisableIdempotentWrite())
	writers[2].start(t, s.target)
	awaitProgress(t, "the producer", writers[0].count)
	if n := writers[2].count(); n > 0 {
		t.Errorf("%d transactional records were accepted before the cutover", n)
	}
	if out := s.succeed(t, cutover+"--topic app-plain"); strings.Contains(out, "still accepts") || strings.Contains(out, "test the new ACLs") {
		t.Errorf("the fence was not verified:\n%s", out)
	}
	for _, w := range writers {
		awaitProgress(t, w.name, w.count)
		w.stop()
	}
	log := s.target.read(t, "app-plain", kgo.ReadCommitted())
	for _, w := range writers {
		w.checkStored(t, log)
	}
	checkSameRecords(t, "app-plain", s.source.read(t, "app-plain", kgo.ReadCommitted()), log)
	s.awaitOffset(t, "app-nightly", "app-plain", 7)
	if got := s.target.setting(t, "app-plain", "retention.ms"); got != "86400000" {
		t.Errorf("retention.ms is %s, want the source's new value", got)
	}
	s.expect(t, true, cutover+"--topic app-plain") // again
	s.expect(t, false, cutover+"--abort", "nothing was aborted")

	err = s.source.client(t, as("app")).ProduceSync(ctx, &kgo.Record{Topic: "app-plain"}).FirstErr()
	if !errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Errorf("writing to the source after the cutover: got %v", err)
	}
	produce(t, s.source.client(t), "app-plain", 1)
	s.awaitStatus(t, `error: topic "app-plain" was written to on the source after its cutover`, "kafka group app-nightly: moved",
		"app-standalone: moved: .", `group "app-standalone" was used on the source after it had moved`)
}

func (s *scenario) lostTopics(t *testing.T) {
	ctx := limited(t)
	s.awaitCopy(t, "app-stamped")
	_, err := s.source.admin.DeleteTopics(ctx, "app-stamped", "app-emptied")
	check(t, err)
	s.source.createTopic(t, "app-emptied", 1)
	s.awaitStatus(t, "app-stamped: following: the topic was deleted", "app-emptied: stopped: the topic was deleted and recreated")
	if n := len(s.target.read(t, "app-stamped", kgo.ReadUncommitted())); n != 202 {
		t.Errorf("%d records of the deleted topic are left, want 202", n)
	}

	// Restoring an older data directory has the effect of an unclean election.
	data := s.sourceNodes.Node(1)
	s.sourceNodes.Do(t, "pause", 1)
	check(t, exec.Command("cp", "-a", "--sparse=always", data, data+".old").Run())
	s.sourceNodes.Do(t, "resume", 1)
	produce(t, s.source.client(t), "app-trimmed", 10)
	s.awaitCopy(t, "app-trimmed")
	s.expect(t, true, "trine link pause "+linkName)
	s.sourceNodes.Do(t, "kill", 1)
	check(t, errors.Join(os.RemoveAll(data), os.Rename(data+".old", data)))
	s.sourceNodes.Do(t, "start", 1)
	produce(t, s.source.client(t), "app-trimmed", 30)
	s.expect(t, true, "trine link resume "+linkName)
	s.awaitStatus(t, "app-trimmed: stopped: the source truncated partition 0 to offset 110, but the copy has reached offset 120")

	s.expect(t, false, cutover+"--topic app-trimmed", "can only be taken over as it is")
	s.expect(t, true, cutover+"--topic app-trimmed --force")
	_, err = s.target.admin.DeleteTopic(ctx, "app-trimmed")
	check(t, err)
	s.checkCopy(t, "app-trimmed")
}

func (s *scenario) deletion(t *testing.T) {
	s.expect(t, false, "trine link delete "+linkName+" --yes", "topics that still follow the source")
	s.sourceNodes.Do(t, "kill", 1)
	s.awaitStatus(t, "backlog -1")
	produce(t, s.target.client(t, as("app")), "app-plain", 1)
	s.expect(t, false, "echo lost | trine produce app-late --key k --retry-timeout 1s", "cannot forward")
	s.expect(t, true, "trine link delete "+linkName+" --yes --force")
	for _, topic := range []string{"app-late", "app-stamped", "app-emptied"} {
		produce(t, s.target.client(t, as("app")), topic, 1)
	}
}
