//go:build full

package api

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"trine/tests/support/nodes"
)

func TestExportRecreatesAClusterWithTheSameRights(t *testing.T) {
	source := startCluster(t, 3)
	target := cluster{nodes.Must(nodes.DevAt(nodes.Hosts(10, 1)[0], t.TempDir(), 1))(t)}
	t.Cleanup(target.Stop)
	populate(t, source)
	file := filepath.Join(t.TempDir(), "cluster.yaml")
	source.run(t, "trine definitions export "+file)
	if info := nodes.Must(os.Stat(file))(t); info.Mode().Perm() != 0o600 {
		t.Errorf("the export has the mode %v, although it contains credentials", info.Mode())
	}
	drift := `trine definitions apply --dry-run --prune ` + file + ` >/dev/null 2>&1 && echo 0 || echo $?`
	for _, step := range []struct {
		c            cluster
		script, want string
	}{
		{source, drift, "0\n"},
		{target, drift, "2\n"},
		{target, "trine definitions apply " + file, "Applied "},
		{target, drift, "0\n"},
		{target, "trine definitions apply " + file, "Nothing to change."},
		{target, "trine user list", "former"},
		{target, "trine acl allow app --topic views --producer; trine queue create extra; echo 1 | trine produce extra", ""},
		{target, drift, "2\n"},
		{target, "trine definitions apply --prune " + file, `Delete the rule: allow user "app" write on topic "views"`},
		{target, "trine consume extra --peek", "1\n"},
	} {
		if out := step.c.run(t, step.script); !strings.Contains(out, step.want) {
			t.Fatalf("%s: got %q, want %q", step.script, out, step.want)
		}
	}

	for _, mechanism := range []sasl.Mechanism{plain.Auth{User: "app", Pass: "secret"}.AsMechanism(),
		scram.Auth{User: "app", Pass: "secret"}.AsSha256Mechanism(), scram.Auth{User: "app", Pass: "secret"}.AsSha512Mechanism()} {
		client := nodes.Must(kgo.NewClient(kgo.SeedBrokers(target.Address(1, "kafka")), kgo.SASL(mechanism)))(t)
		defer client.Close()
		for topic, want := range map[string]error{"clicks": nil, "views": kerr.TopicAuthorizationFailed} {
			if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: topic}).FirstErr(); !errors.Is(err, want) {
				t.Errorf("produce to %s with %s: got %v, want %v", topic, mechanism.Name(), err, want)
			}
		}
	}
	for vhost, allowed := range map[string]bool{"%2F": true, "shop": false} {
		connection, err := amqp.Dial("amqp://app:secret@" + target.Address(1, "amqp") + "/" + vhost)
		if err == nil {
			defer connection.Close()
		}
		if (err == nil) != allowed {
			t.Errorf("connect to virtual host %s: got %v, want success: %v", vhost, err, allowed)
		}
	}
}
