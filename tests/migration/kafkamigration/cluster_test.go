//go:build full

package kafkamigration

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"trine/internal/service/links"
	"trine/tests/support/nodes"
)

func TestMain(m *testing.M) { os.Exit(nodes.Main(m.Run)) }

const (
	linkName = "old-kafka"
	password = "a password for tests"
	patience = 2 * time.Minute
)

var (
	check      = nodes.Check
	eventually = nodes.Poller{Timeout: patience, Interval: 200 * time.Millisecond}.Eventually
)

func limited(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	t.Cleanup(cancel)
	return ctx
}

// cluster is one side of a migration, as its Kafka clients see it.
type cluster struct {
	seeds []string
	admin *kadm.Client
	root  kgo.Opt // the login of a super user
}

func newCluster(t *testing.T, seeds string, root kgo.Opt) *cluster {
	c := &cluster{seeds: strings.Split(seeds, ","), root: root}
	c.admin = kadm.NewClient(c.client(t))
	return c
}

func as(user string) kgo.Opt {
	return kgo.SASL(scram.Auth{User: user, Pass: password}.AsSha512Mechanism())
}

// client returns a client of the user that an option names, or of a super user.
func (c *cluster) client(t *testing.T, options ...kgo.Opt) *kgo.Client {
	t.Helper()
	base := []kgo.Opt{kgo.SeedBrokers(c.seeds...), kgo.MetadataMinAge(200 * time.Millisecond), kgo.DisableClientMetrics()}
	if len(options) == 0 {
		base = append(base, c.root)
	}
	client, err := kgo.NewClient(append(base, options...)...)
	check(t, err)
	t.Cleanup(client.Close)
	return client
}

func (c *cluster) createUser(t *testing.T, name string) {
	t.Helper()
	altered, err := c.admin.AlterUserSCRAMs(limited(t), nil,
		[]kadm.UpsertSCRAM{{User: name, Mechanism: kadm.ScramSha512, Iterations: 4096, Password: password}})
	check(t, err)
	check(t, altered.Error())
}

func (c *cluster) createACLs(t *testing.T, builders ...*kadm.ACLBuilder) {
	t.Helper()
	for _, b := range builders {
		results, err := c.admin.CreateACLs(limited(t), b)
		check(t, err)
		for _, r := range results {
			check(t, r.Err)
		}
	}
}

func allow(user string, operations ...kadm.ACLOperation) *kadm.ACLBuilder {
	return kadm.NewACLs().Allow("User:" + user).ResourcePatternType(kadm.ACLPatternLiteral).Operations(operations...)
}

// prepareSource creates the users link and app. The first has the permissions that the manual lists.
func (c *cluster) prepareSource(t *testing.T) {
	c.createUser(t, "link")
	c.createUser(t, "app")
	c.createACLs(t, allow("link", kadm.OpRead, kadm.OpWrite, kadm.OpDescribeConfigs).Topics("*"),
		allow("link", kadm.OpDescribe).Groups("*"), allow("link", kadm.OpDescribe, kadm.OpAlter).Clusters(),
		allow("app", kadm.OpRead, kadm.OpWrite).Topics("app-").Groups("app-").ResourcePatternType(kadm.ACLPatternPrefixed),
		allow("app", kadm.OpWrite).TransactionalIDs("*"))
}

// acls returns one line for each ACL.
func (c *cluster) acls(t *testing.T) string {
	t.Helper()
	q := kmsg.NewPtrDescribeACLsRequest()
	q.ResourceType, q.ResourcePatternType = kmsg.ACLResourceTypeAny, kmsg.ACLResourcePatternTypeAny
	q.Operation, q.PermissionType = kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny
	client := c.client(t)
	defer client.Close()
	response, err := q.RequestWith(limited(t), client)
	check(t, err)
	var all strings.Builder
	for _, r := range response.Resources {
		for _, a := range r.ACLs {
			fmt.Fprintln(&all, a.PermissionType, a.Principal, a.Operation, r.ResourceType, r.ResourcePatternType, r.ResourceName)
		}
	}
	return all.String()
}

func fence(topic string) string { return "DENY User:* WRITE TOPIC LITERAL " + topic + "\n" }

// createTopic takes settings in the form NAME=VALUE.
func (c *cluster) createTopic(t *testing.T, name string, partitions int32, settings ...string) {
	t.Helper()
	configs := map[string]*string{}
	for _, s := range settings {
		key, value, _ := strings.Cut(s, "=")
		configs[key] = &value
	}
	_, err := c.admin.CreateTopic(limited(t), partitions, -1, configs, name)
	check(t, err)
}

func (c *cluster) setting(t *testing.T, topic, name string) string {
	described, _ := c.admin.DescribeTopicConfigs(limited(t), topic)
	for _, resource := range described {
		for _, config := range resource.Configs {
			if config.Key == name {
				return config.MaybeValue()
			}
		}
	}
	return ""
}

func produce(t *testing.T, client *kgo.Client, topic string, count int) []*kgo.Record {
	t.Helper()
	records := make([]*kgo.Record, count)
	for i := range records {
		records[i] = &kgo.Record{Topic: topic, Key: fmt.Appendf(nil, "key %d", i%7), Value: fmt.Append(nil, time.Now().UnixNano(), i)}
	}
	check(t, client.ProduceSync(limited(t), records...).FirstErr())
	return records
}

type position struct {
	partition int32
	offset    int64
}

// read returns all records of a topic, including the markers of transactions.
func (c *cluster) read(t *testing.T, topic string, isolation kgo.IsolationLevel) map[position]*kgo.Record {
	t.Helper()
	ctx, missing := limited(t), map[int32]int64{}
	eventually(t, func() error {
		starts, _ := c.admin.ListStartOffsets(ctx, topic)
		ends, err := c.admin.ListEndOffsets(ctx, topic)
		if err != nil || ends.Error() != nil || starts.Error() != nil || len(starts[topic]) != len(ends[topic]) {
			return fmt.Errorf("list offsets of %s: %v, %v", topic, err, ends.Error())
		}
		for p, end := range ends[topic] {
			if end.Offset > starts[topic][p].Offset {
				missing[p] = end.Offset - 1
			}
		}
		return nil
	})
	client := c.client(t, c.root, kgo.ConsumeTopics(topic), kgo.KeepControlRecords(), kgo.FetchIsolationLevel(isolation))
	defer client.Close()
	records := map[position]*kgo.Record{}
	for len(missing) > 0 {
		fetches := client.PollFetches(ctx)
		if ctx.Err() != nil {
			t.Fatalf("topic %s: did not reach the offsets %v", topic, missing)
		}
		for r := range fetches.RecordsAll() {
			if records[position{r.Partition, r.Offset}] = r; r.Offset >= missing[r.Partition] {
				delete(missing, r.Partition)
			}
		}
	}
	return records
}

func describe(r *kgo.Record) string {
	if r == nil {
		return "nothing"
	}
	return fmt.Sprintf("%q=%q at %d from producer %d (control: %t)", r.Key, r.Value, r.Timestamp.UnixMilli(), r.ProducerID, r.Attrs.IsControl())
}

func checkSameRecords(t *testing.T, topic string, want, got map[position]*kgo.Record) {
	t.Helper()
	for at, r := range want {
		if describe(r) != describe(got[at]) {
			t.Fatalf("topic %s, %+v: got %s, want %s", topic, at, describe(got[at]), describe(r))
		}
	}
}

// migration is a link and its two clusters.
type migration struct {
	source, target *cluster
	trine          *nodes.Cluster // the target
	http           int            // the index of the node that commands use
}

func guest() kgo.Opt { return kgo.SASL(scram.Auth{User: "guest", Pass: "guest"}.AsSha512Mechanism()) }

func startTrine(t *testing.T, firstHost string, size int) (*nodes.Cluster, *cluster) {
	c, err := nodes.DevAt(firstHost, t.TempDir(), size)
	check(t, err)
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(c.Complaints())
		}
		c.Stop()
	})
	return c, newCluster(t, c.Addresses("9092", 0), guest())
}

// run runs a line of a shell in which trine is the target's command.
func (m *migration) run(line string) (string, error) {
	return nodes.Shell(fmt.Sprintf(`export TRINE_FROM_PASSWORD=%q; trine() { "$0" "$@" --http http://%s:15672; }; %s`,
		password, m.trine.Hosts[m.http], line))
}

// expect runs a line, and checks its success and that its output contains the texts.
func (m *migration) expect(t *testing.T, succeeds bool, line string, texts ...string) {
	t.Helper()
	out, err := m.run(line)
	if (err == nil) != succeeds || slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(out, text) }) {
		t.Fatalf("%s: got error %v, want success %t and %q:\n%s", line, err, succeeds, texts, out)
	}
}

// succeed repeats a line until it succeeds, and returns its output.
func (m *migration) succeed(t *testing.T, line string) (out string) {
	t.Helper()
	eventually(t, func() (err error) {
		if out, err = m.run(line); err != nil {
			return fmt.Errorf("%s: %w\n%s", line, err, out)
		}
		return nil
	})
	return out
}

// awaitStatus waits until the link's status, with one line for each object, contains the texts.
func (m *migration) awaitStatus(t *testing.T, texts ...string) (s links.Status) {
	t.Helper()
	eventually(t, func() error {
		var body json.RawMessage
		api := nodes.Cluster{Hosts: m.trine.Hosts[m.http:]}
		if err := api.API("GET", "guest:guest", "trine/v1/links/"+linkName, "", &body); err != nil {
			return err
		}
		s = links.Status{}
		check(t, json.Unmarshal(body, &s))
		summary := fmt.Sprintf("phase %s, ready %t, backlog %d, error: %s.\n%s\n", s.Phase, s.Ready, s.Backlog, s.Error, strings.Join(s.Warnings, "\n"))
		for _, o := range s.Objects {
			summary += fmt.Sprintf("%s: %s: %s.\n", o.Name, o.State, o.Problem)
		}
		for _, text := range texts {
			if !strings.Contains(summary, text) {
				return fmt.Errorf("the status does not contain %q:\n%s", text, summary)
			}
		}
		return nil
	})
	return s
}

// awaitCopy waits until a topic has the same range of offsets on both sides.
func (m *migration) awaitCopy(t *testing.T, topic string) {
	t.Helper()
	ctx := limited(t)
	ranges := func(c *cluster) string {
		starts, _ := c.admin.ListStartOffsets(ctx, topic)
		ends, _ := c.admin.ListEndOffsets(ctx, topic)
		all := map[int32][2]int64{}
		for p, end := range ends[topic] {
			all[p] = [2]int64{starts[topic][p].Offset, end.Offset}
		}
		return fmt.Sprint(all)
	}
	eventually(t, func() error {
		if want, got := ranges(m.source), ranges(m.target); got != want || strings.Contains(want, "-1") || want == "map[]" {
			return fmt.Errorf("topic %s has the offsets %s, want %s", topic, got, want)
		}
		return nil
	})
}

// checkCopy checks that consumers get the same records from both sides.
func (m *migration) checkCopy(t *testing.T, topic string) {
	t.Helper()
	m.awaitCopy(t, topic)
	for _, isolation := range []kgo.IsolationLevel{kgo.ReadUncommitted(), kgo.ReadCommitted()} {
		want, got := m.source.read(t, topic, isolation), m.target.read(t, topic, isolation)
		checkSameRecords(t, topic, want, got)
		checkSameRecords(t, topic, got, want)
	}
}
