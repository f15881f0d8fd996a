package server

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/pflag"
	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"

	kafka "trine/internal/protocol/kafka/setup"
	amqp "trine/internal/protocol/rabbitmq/setup"
)

// TestFlagsStandAboveVariablesAndTheseAboveTheFile, for each type of setting.
func TestFlagsStandAboveVariablesAndTheseAboveTheFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "trine.toml")
	text := "data = \"file\"\nnode = 2\nrack = \"file\"\n[kafka]\nreplicas = 2\nauto-create = true\n[amqp]\nloopback-users = [\"a\"]\n"
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("TRINE_NODE", "3")
	t.Setenv("TRINE_RACK", "variable")
	t.Setenv("TRINE_KAFKA_AUTO_CREATE", "false")
	t.Setenv("TRINE_AMQP_LOOPBACK_USERS", "b, c")
	t.Setenv("TRINE_AMQP_SETTINGS", "heartbeat=9")
	t.Setenv("TRINE_PORT_5672_TCP", "tcp://10.0.0.1:5672") // Kubernetes says so of a service
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	c := preset()
	c.flags(flags)
	if err := flags.Parse([]string{"--rack", "flag"}); err != nil {
		t.Fatal(err)
	}
	c, err := effective(file, flags)
	if err != nil {
		t.Fatal(err)
	}
	k, a := of[*kafka.Settings](&c), of[*amqp.Settings](&c)
	got := []any{c.Data, c.Node, c.Rack, k.Copies, k.AutoCreate, strings.Join(a.Loopback, "+"), a.Settings.String()}
	for i, want := range []any{"file", 3, "flag", 2, false, "b+c", "heartbeat=9"} {
		if got[i] != want {
			t.Errorf("setting %d is %v, should be %v", i, got[i], want)
		}
	}
	t.Setenv("TRINE_NODE", "three")
	if _, err = effective(file, flags); err == nil || !strings.Contains(err.Error(), `TRINE_NODE="three"`) {
		t.Errorf("a variable that is no number: %v", err)
	}
}

// TestMisspelledSettingsAreNamedWithTheRightOnes, of files and of the environment.
func TestMisspelledSettingsAreNamedWithTheRightOnes(t *testing.T) {
	file := filepath.Join(t.TempDir(), "trine.toml")
	if err := os.WriteFile(file, []byte("[kafka]\nreplica = 2\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := effective(file, pflag.NewFlagSet("", 0)); err == nil ||
		!strings.Contains(err.Error(), `line 2: unknown key "kafka.replica": did you mean "kafka.replicas"?`) {
		t.Error(err)
	}
	wrong := misspelled([]string{"TRINE_KAFKA_REPLICA=2", "TRINE_HTTP=x", "TRINE_SERVICE_PORT_AMQP=5672", "HOME=/",
		"TRINE_AMQPS=:5671"})
	if len(wrong) != 2 || wrong["TRINE_KAFKA_REPLICA"] != "TRINE_KAFKA_REPLICAS" || wrong["TRINE_AMQPS"] != "TRINE_AMQP_LISTEN_TLS" {
		t.Errorf("%v", wrong)
	}
}

// TestAConfigurationReadsTheSameHoweverItWasSaved by editors on Windows.
func TestAConfigurationReadsTheSameHoweverItWasSaved(t *testing.T) {
	const text = "# Büro\nrack = \"Köln\"\nnode = 4\n"
	crlf := strings.ReplaceAll(text, "\n", "\r\n")
	for name, how := range map[string]encoding.Encoding{"UTF-8": encoding.Nop, "UTF-8 with a mark": unicode.UTF8BOM,
		"UTF-16":                    unicode.UTF16(unicode.LittleEndian, unicode.UseBOM),
		"UTF-16 of another machine": unicode.UTF16(unicode.BigEndian, unicode.UseBOM)} {
		for _, s := range []string{text, crlf} {
			b, err := how.NewEncoder().Bytes([]byte(s))
			if err != nil {
				t.Fatal(err)
			}
			file := filepath.Join(t.TempDir(), "trine.toml")
			if err := os.WriteFile(file, b, 0o600); err != nil {
				t.Fatal(err)
			}
			if c, err := effective(file, pflag.NewFlagSet("", 0)); err != nil || c.Rack != "Köln" || c.Node != 4 {
				t.Errorf("%s: rack %q, node %d, %v", name, c.Rack, c.Node, err)
			}
		}
	}
}

// TestThePageOfSettingsIsComplete: it is what the program writes.
func TestThePageOfSettingsIsComplete(t *testing.T) {
	var now bytes.Buffer
	if err := writeReference(&now); err != nil {
		t.Fatal(err)
	}
	page, err := os.ReadFile("../../docs/reference/CONFIGURATION.md")
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(page, now.Bytes()) {
		t.Error("docs/reference/CONFIGURATION.md is out of date: go run ./cmd/trine config reference > docs/reference/CONFIGURATION.md")
	}
	c := preset()
	for key := range c.fields() {
		if !strings.Contains(now.String(), "`"+key+"`") {
			t.Errorf("%s has no flag", key)
		}
	}
}
