//go:build full

package secured

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"trine/internal/admin/acls"
	"trine/internal/service/auth"
	"trine/tests/support/nodes"
)

// node is a single node with the default security settings.
type node struct{ *nodes.Cluster }

func TestAccessRules(t *testing.T) {
	c, err := nodes.DevAt("127.0.43.1", t.TempDir(), 1)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Stop()
	program, _ := nodes.Program() // DevAt has built it
	t.Setenv("PATH", filepath.Dir(program)+":"+os.Getenv("PATH"))
	t.Setenv("TRINE_HTTP", c.Hosts[0])
	n := node{c}
	t.Run("Kafka's tools share them", n.sharedWithKafka)
	t.Run("mqadmin shares them", n.sharedWithMQAdmin)
	t.Run("shortcuts cover transactions and share groups", n.kafkaShortcuts)
	t.Run("shortcuts cover retry topics", n.rocketMQShortcuts)
	t.Run("suggested commands grant exactly the missing permission", suggestedCommands)
	t.Run("a misspelled filter deletes nothing", n.badFilters)
}

func trine(t *testing.T, args ...string) string {
	t.Helper()
	out, err := nodes.Trine(args...)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// rulesOf returns a user's rules, each as "effect operation type name host".
func rulesOf(t *testing.T, user string) (all []string) {
	t.Helper()
	var rules []auth.ACL
	if err := json.Unmarshal([]byte(trine(t, "acl", "list", "--json", "--", "User:"+user)), &rules); err != nil {
		t.Fatal(err)
	}
	for _, r := range rules {
		all = append(all, fmt.Sprint(r.Effect, " ", r.Operation, " ", r.ResourceType, " ", r.Pattern, ":", r.Name, " ", r.Host))
	}
	return all
}

func wantRules(t *testing.T, user string, want ...string) {
	t.Helper()
	if got := rulesOf(t, user); !slices.Equal(got, want) {
		t.Fatalf("got the rules %q, want %q", got, want)
	}
}

// kafka returns a client for a user whose password is its name.
func (n node) kafka(t *testing.T, user string, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	client, err := kgo.NewClient(append(opts, kgo.SeedBrokers(n.Addresses("9092", 0)),
		kgo.SASL(plain.Auth{User: user, Pass: user}.AsMechanism()))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}

func (n node) sharedWithKafka(t *testing.T) {
	admin := kadm.NewClient(n.kafka(t, "guest"))
	everything := kadm.NewACLs().AnyResource().ResourcePatternType(kadm.ACLPatternAny).Allow("User:k").AllowHosts().
		Operations(kadm.OpAny)
	described := func() (all []string) {
		results, err := admin.DescribeACLs(t.Context(), everything)
		if err != nil || results[0].Err != nil {
			t.Fatal(results, err)
		}
		for _, d := range results[0].Described {
			all = append(all, fmt.Sprint(d.Operation, " ", d.Type, " ", d.Pattern, " ", d.Name, " ", d.Host))
		}
		return all
	}
	trine(t, "acl", "allow", "k", "--producer", "--topic", "k*", "--host", "10.0.0.1")
	trine(t, "acl", "allow", "k", "--cluster", "--operation", "describe")
	for _, rules := range []*kadm.ACLBuilder{kadm.NewACLs().Clusters(), kadm.NewACLs().Groups("g")} { // the first exists
		if _, err := admin.CreateACLs(t.Context(), rules.ResourcePatternType(kadm.ACLPatternLiteral).Allow("User:k").
			Operations(kadm.OpDescribe)); err != nil {
			t.Fatal(err)
		}
	}
	wantRules(t, "k", "allow describe cluster any: *", "allow describe group literal:g *", "allow write topic prefix:k 10.0.0.1")
	trine(t, "acl", "delete", "k", "--group", "g")
	want := []string{"DESCRIBE CLUSTER LITERAL kafka-cluster *", "WRITE TOPIC PREFIXED k 10.0.0.1"}
	if got := described(); !slices.Equal(got, want) {
		t.Fatalf("Kafka lists %q, want %q", got, want)
	}
	if _, err := admin.DeleteACLs(t.Context(), everything); err != nil {
		t.Fatal(err)
	}
	wantRules(t, "k")
}

func (n node) sharedWithMQAdmin(t *testing.T) {
	home := t.TempDir()
	err := errors.Join(os.Mkdir(home+"/conf", 0o700),
		os.WriteFile(home+"/conf/tools.yml", []byte("accessKey: guest\nsecretKey: guest\n"), 0o600))
	if err != nil {
		t.Fatal(err)
	}
	mqadmin := func(args ...string) string {
		out, err := exec.Command("java", slices.Concat([]string{"-Xmx256m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC",
			"-Duser.home=" + home, "-Drocketmq.home.dir=" + home, "-cp", nodes.Installed("java/rocketmq-tools/lib", "*"),
			"org.apache.rocketmq.tools.command.MQAdminStartup"}, args,
			[]string{"-n", n.Addresses("9876", 0), "-b", n.Addresses("10911", 0), "-s", "User:r"})...).CombinedOutput()
		if err != nil {
			t.Fatalf("mqadmin %q: %v: %s", args, err, out)
		}
		return strings.Join(strings.Fields(string(out)), " ")
	}
	trine(t, "user", "create", "r", "--password", "r")
	trine(t, "acl", "allow", "r", "--producer", "--consumer", "--topic", "r*")
	mqadmin("createAcl", "-r", "Group:g,*", "-a", "Sub", "-d", "Deny", "-i", "10.0.0.0/8")
	wantRules(t, "r", "deny read any any: 10.0.0.0/8", "deny read group literal:g 10.0.0.0/8",
		"allow read topic prefix:r *", "allow write topic prefix:r *")
	trine(t, "acl", "delete", "r", "--effect", "deny")
	if out := mqadmin("getAcl"); !strings.Contains(out, "Topic:r* [Pub, Sub]") || strings.Contains(out, "Deny") {
		t.Errorf("mqadmin getAcl: %s", out)
	}
	mqadmin("deleteAcl", "-r", "Topic:r*")
	wantRules(t, "r")
}

func (n node) kafkaShortcuts(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	trine(t, "topic", "create", "work")
	trine(t, "user", "create", "writer", "--password", "writer")
	trine(t, "user", "create", "reader", "--password", "reader")
	trine(t, "acl", "allow", "writer", "--producer", "--topic", "work", "--transactional-id", "tx-*")
	trine(t, "acl", "allow", "reader", "--consumer", "--topic", "work", "--group", "workers")
	earliest := &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "workers",
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "share.auto.offset.reset", Value: kmsg.StringPtr("earliest")}},
	}}}
	if _, err := n.kafka(t, "guest").SeedBrokers()[0].Request(ctx, earliest); err != nil {
		t.Fatal(err)
	}
	writer := n.kafka(t, "writer", kgo.TransactionalID("tx-1"))
	err := errors.Join(writer.BeginTransaction(), writer.ProduceSync(ctx, &kgo.Record{Topic: "work"}).FirstErr(),
		writer.EndTransaction(ctx, kgo.TryCommit))
	if err != nil {
		t.Fatal(err)
	}
	reader := n.kafka(t, "reader", kgo.ShareGroup("workers"), kgo.ConsumeTopics("work"))
	if fetches := reader.PollFetches(ctx); fetches.Err() != nil || fetches.NumRecords() != 1 {
		t.Fatalf("got %d records: %v", fetches.NumRecords(), fetches.Err())
	}
	if err := reader.ProduceSync(ctx, &kgo.Record{Topic: "work"}).FirstErr(); err == nil {
		t.Error("a consumer may produce")
	}
}

func (n node) rocketMQShortcuts(t *testing.T) {
	trine(t, "topic", "create", "tasks", "--protocol", "rocketmq", "--queues", "1")
	trine(t, "user", "create", "sender", "--password", "sender")
	trine(t, "user", "create", "worker", "--password", "worker")
	trine(t, "acl", "allow", "sender", "--producer", "--topic", "tasks")
	trine(t, "acl", "allow", "worker", "--consumer", "--topic", "tasks", "--group", "pool")
	sender := n.RocketProducer(t, "sender", producer.WithCredentials(primitive.Credentials{AccessKey: "sender", SecretKey: "sender"}))
	nodes.RocketSend(t, sender, nodes.RocketMessages("tasks", "task")...)
	failOnce := func(ctx context.Context, m *primitive.MessageExt) consumer.ConsumeResult {
		if m.ReconsumeTimes > 0 {
			return consumer.ConsumeSuccess
		}
		retry, _ := primitive.GetConcurrentlyCtx(ctx)
		retry.DelayLevelWhenNextConsume = 1
		return consumer.ConsumeRetryLater
	}
	var inbox nodes.Inbox
	n.RocketConsumer(t, "pool", "tasks", consumer.MessageSelector{}, &inbox, failOnce,
		consumer.WithCredentials(primitive.Credentials{AccessKey: "worker", SecretKey: "worker"}))
	inbox.Await(t, "task")
	if events := trine(t, "events", "--protocol", "rocketmq"); strings.Contains(events, "may not") {
		t.Errorf("the shortcuts are incomplete:\n%s", events)
	}
}

// check runs trine acl check, and returns the suggested command if access is denied.
func check(t *testing.T, user string, flags ...string) (allowed bool, command string) {
	t.Helper()
	cmd := exec.Command("trine", slices.Concat([]string{"acl", "check", "--json"}, flags, []string{"--", "User:" + user})...)
	out, _ := cmd.Output() // the exit code is checked below
	var result acls.Checked
	if err := json.Unmarshal(out, &result); err != nil {
		t.Fatalf("%v: %v: %s", cmd, err, out)
	}
	if code := cmd.ProcessState.ExitCode(); code != map[bool]int{true: 0, false: 2}[result.Allowed] {
		t.Fatalf("%v: exit code %d for %s", cmd, code, out)
	}
	return result.Allowed, result.Decisions[0].Command
}

// suggestedCommands runs the suggestions for awkward names in a shell.
func suggestedCommands(t *testing.T) {
	follow := func(user string, flags ...string) {
		t.Helper()
		allowed, command := check(t, user, flags...)
		if allowed || command == "" {
			t.Fatalf("%q %q: allowed: %t, command: %q", user, flags, allowed, command)
		}
		shell := exec.Command("sh", "-c", command)
		shell.Dir = t.TempDir()
		if out, err := shell.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", command, err, out)
		}
		if allowed, _ := check(t, user, flags...); !allowed {
			t.Errorf("%s does not allow %q %q", command, user, flags)
		}
	}
	for _, name := range []string{"it's $(echo x) `echo y`; \"z\" \\", "--cluster", "a*", "User:b", "CN=c,O=d", "队列 (.+)"} {
		trine(t, "user", "create", "--password", "p", "--", name)
		follow(name, "--group", name)
		wantRules(t, name, "allow read group literal:"+name+" *")
		follow(name, "--queue", name)
		if allowed, _ := check(t, name, "--queue", name+"x"); allowed {
			t.Errorf("the permission for the queue %q is too broad", name)
		}
	}

	trine(t, "acl", "deny", "d", "--topic", "t*")
	trine(t, "acl", "deny", "d", "--consumer", "--topic", "t1", "--host", "10.0.0.0/8", "--host", "192.168.0.1")
	follow("d", "--consumer", "--topic", "t1", "--host", "10.0.0.1")
	wantRules(t, "d", "allow read topic literal:t1 *", "deny read topic literal:t1 192.168.0.1")

	for _, group := range []string{"*", "line\nbreak", strings.Repeat("x", 600)} {
		if _, command := check(t, "d", "--group", group); command != "" {
			t.Errorf("got %q for the group %q, which no command can name safely", command, group)
		}
	}
}

func (n node) badFilters(t *testing.T) {
	trine(t, "acl", "allow", "f", "--group", "g")
	for _, query := range []string{"", "effect=allow", "user=f&topc=a", "user=f&topic=", "user=f&effect=", "user=f&topic=%zz",
		"user=f&queue=a", "user=f&cluster=maybe"} {
		err := n.API(http.MethodDelete, "guest:guest", "trine/v1/acls?"+query, "", nil)
		if err == nil || !strings.Contains(err.Error(), "400 Bad Request") {
			t.Errorf("%q: got %v, want status 400", query, err)
		}
	}
	many := `["` + strings.Repeat(`x","`, 40) + `x"]`
	body := `{"effect":"allow","user":` + many + `,"group":` + many + `}`
	if err := n.API(http.MethodPost, "guest:guest", "trine/v1/acls", body, nil); err == nil || !strings.Contains(err.Error(), "maximum 1000") {
		t.Errorf("got %v, want the limit of rules", err)
	}
	wantRules(t, "f", "allow read group literal:g *")
}
