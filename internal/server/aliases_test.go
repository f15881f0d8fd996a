package server

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	kafka "trine/internal/protocol/kafka/setup"
)

func TestAliasesSetTheSameSettings(t *testing.T) {
	for _, c := range []struct {
		file, env, flags string
		replicas         int
		nearest          bool
		err              string
	}{
		{flags: "--kafka-replicas 3 --kafka-nearest-replica", replicas: 3, nearest: true},
		{flags: "--kafka-copies 3 --kafka-nearest-copy", replicas: 3, nearest: true},
		{env: "TRINE_KAFKA_REPLICAS=3 TRINE_KAFKA_NEAREST_REPLICA=true", replicas: 3, nearest: true},
		{env: "TRINE_KAFKA_COPIES=3 TRINE_KAFKA_NEAREST_COPY=true", replicas: 3, nearest: true},
		{file: "[kafka]\nreplicas = 3\nnearest-replica = true", replicas: 3, nearest: true},
		{file: "[kafka]\ncopies = 3\nnearest-copy = true", replicas: 3, nearest: true},
		{file: "kafka.Copies = 3", replicas: 3},
		{file: "kafka = {copies = 3, replicas = 3}", replicas: 3},
		// The order of precedence does not depend on the name.
		{file: "kafka.replicas = 2", env: "TRINE_KAFKA_COPIES=3", replicas: 3},
		{file: "kafka.copies = 2", env: "TRINE_KAFKA_REPLICAS=3", replicas: 3},
		{file: "kafka.replicas = 2", env: "TRINE_KAFKA_REPLICAS=3", flags: "--kafka-copies 4", replicas: 4},
		{file: "kafka.copies = 2", env: "TRINE_KAFKA_COPIES=3", flags: "--kafka-replicas 4", replicas: 4},
		{file: "kafka.copies = 2\nkafka.replicas = 3", err: "kafka.copies = 2 and kafka.replicas = 3 conflict"},
		{env: "TRINE_KAFKA_COPIES=2 TRINE_KAFKA_REPLICAS=3", err: `TRINE_KAFKA_COPIES="2" and TRINE_KAFKA_REPLICAS="3" conflict`},
		{file: `kafka.copies = "3"`, err: "invalid value for kafka.copies: expected an integer"},
	} {
		t.Run("", func(t *testing.T) {
			for _, v := range strings.Fields(c.env) {
				name, value, _ := strings.Cut(v, "=")
				t.Setenv(name, value)
			}
			if unknown := misspelled(strings.Fields(c.env)); len(unknown) > 0 {
				t.Errorf("reported as unknown: %v", unknown)
			}
			var from source
			cmd := &cobra.Command{}
			from.flags(cmd)
			if err := cmd.ParseFlags(strings.Fields(c.flags)); err != nil {
				t.Fatal(err)
			}
			if c.file != "" {
				from.file = filepath.Join(t.TempDir(), "trine.toml")
				if err := os.WriteFile(from.file, []byte(c.file), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			got, err := from.read()
			if c.err != "" {
				if err == nil || !strings.Contains(err.Error(), c.err) {
					t.Errorf("%+v: got error %v", c, err)
				}
			} else if k := of[*kafka.Settings](&got); err != nil || k.Copies != c.replicas || k.NearestCopy != c.nearest {
				t.Errorf("%+v: got %d, %t, %v", c, k.Copies, k.NearestCopy, err)
			}
		})
	}
}

func TestConfigShowNamesTheAliasVariable(t *testing.T) {
	t.Setenv("TRINE_KAFKA_COPIES", "3")
	var out bytes.Buffer
	cmd := configShowCommand()
	cmd.SetOut(&out)
	cmd.SetArgs([]string{})
	if err := cmd.Execute(); err != nil || !strings.Contains(out.String(), "kafka.replicas = 3  # from TRINE_KAFKA_COPIES\n") {
		t.Errorf("got %q, %v", &out, err)
	}
}
