package server

import (
	"log/slog"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	amqp "trine/internal/protocol/rabbitmq/setup"
)

// readArguments returns the configuration of trine serve with a new data directory and the given arguments.
func readArguments(t *testing.T, args ...string) (config, error) {
	t.Helper()
	var from source
	cmd := &cobra.Command{}
	from.flags(cmd)
	if err := cmd.ParseFlags(append(args, "--data", t.TempDir())); err != nil {
		t.Fatal(err)
	}
	return from.read()
}

// openAddresses returns the address of each enabled listener by its flag.
func openAddresses(t *testing.T, args ...string) map[string]string {
	t.Helper()
	c, err := readArguments(t, args...)
	if err != nil {
		t.Fatal(err)
	}
	open := map[string]string{}
	for _, l := range c.listeners() {
		if *l.At != off {
			open[l.Flag] = *l.At
		}
	}
	return open
}

func TestBindMovesAllEnabledListeners(t *testing.T) {
	for bind, host := range map[string]string{"10.0.0.1": "10.0.0.1", "0.0.0.0": "0.0.0.0", "fd00::1": "fd00::1", "[fd00::1]": "fd00::1"} {
		want := openAddresses(t)
		for flag, address := range want {
			_, port, _ := net.SplitHostPort(address)
			want[flag] = net.JoinHostPort(host, port)
		}
		if got := openAddresses(t, "--bind", bind); !maps.Equal(got, want) {
			t.Errorf("--bind %s: got %v, want %v", bind, got, want)
		}
	}
}

func TestSpecifiedAddressOverridesBind(t *testing.T) {
	file := filepath.Join(t.TempDir(), "trine.toml")
	if err := os.WriteFile(file, []byte("bind = \"10.0.0.1\"\nlisten = \"127.0.0.1:7400\"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("TRINE_KAFKA_LISTEN", "localhost:9092")
	got := openAddresses(t, "--config", file, "--amqp", "localhost:5672", "--broker", "off", "--stomp", ":61613", "--kafka-listeners", "OUT://:9094")
	want := map[string]string{"listen": "127.0.0.1:7400", "kafka": "localhost:9092", "kafka-listeners": "10.0.0.1:9094",
		"amqp": "localhost:5672", "stream": "localhost:5552", "mqtt": "localhost:1883", "stomp": "10.0.0.1:61613",
		"nameserver": "10.0.0.1:9876", "http": "10.0.0.1:15672"}
	if !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestBindMovesTheListenersOfTheImageAndEnablesNoOthers(t *testing.T) {
	t.Setenv(imageVariable, "1")
	t.Setenv(configVariable, "../../release/files/container.toml")
	want := openAddresses(t)
	if want["listen"] != "127.0.0.1:7400" || want["amqp"] != ":5672" {
		t.Errorf("without --bind, the image listens on %v", want)
	}
	for flag, address := range want {
		_, port, _ := net.SplitHostPort(address)
		want[flag] = "10.0.0.1:" + port
	}
	t.Setenv("TRINE_BIND", "10.0.0.1")
	if got := openAddresses(t); !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestBindGrantsNoAccess(t *testing.T) {
	c, err := readArguments(t, "--bind", "0.0.0.0")
	if err != nil {
		t.Fatal(err)
	}
	if !slices.Equal(c.AnonymousFrom, preset().AnonymousFrom) || !slices.Contains(of[*amqp.Settings](&c).LoopbackUsers(), "guest") {
		t.Errorf("anonymous-from is %v, and loopback-users is %v", c.AnonymousFrom, of[*amqp.Settings](&c).LoopbackUsers())
	}
	if !c.acceptsRemoteClients() {
		t.Error("the warnings about remote access are off")
	}
}

func TestBindIsNoUnusedSettingOfOtherRoles(t *testing.T) {
	for _, role := range []string{roleWitness, roleNameServer} {
		c, err := readArguments(t, "--bind", "10.0.0.1", "--roles", role)
		if unused := c.unusedSettings(); err != nil || len(unused) > 0 {
			t.Errorf("%s: unused settings %v, error %v", role, unused, err)
		}
	}
}

func TestInvalidBindIsRejected(t *testing.T) {
	for _, bind := range []string{"10.0.0.1:5672", "10.0.0.0/8", "a,b", "off", "*", " "} {
		if _, err := readArguments(t, "--bind", bind); err == nil || !strings.Contains(err.Error(), "invalid --bind") {
			t.Errorf("--bind %q: got error %v", bind, err)
		}
	}
}

func TestConsoleStaysOnLocalhostWithBind(t *testing.T) {
	for args, want := range map[string]string{
		"--bind 10.0.0.1":                       "localhost:15672",
		"--bind 10.0.0.1 --http :8080":          "localhost:8080",
		"--bind 10.0.0.1 --http 10.0.0.1:15672": "",
		"--bind 10.0.0.1 --http off":            "",
		"--bind 0.0.0.0":                        "",
		"--bind 127.0.0.2":                      "",
	} {
		c, err := readArguments(t, strings.Fields(args)...)
		if got := c.localConsole(); err != nil || got != want {
			t.Errorf("%s: got %q and error %v, want %q", args, got, err, want)
		}
	}
}

func TestNodeStartsIfTheLocalConsolePortIsInUse(t *testing.T) {
	other, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	_, port, _ := net.SplitHostPort(other.Addr().String())
	c, err := readArguments(t, "--bind", "10.0.0.1", "--http", ":"+port)
	if err != nil {
		t.Fatal(err)
	}
	var log strings.Builder
	if got := c.addLocalConsole(other, slog.New(slog.NewTextHandler(&log, nil))); got != other {
		t.Errorf("got listener %v, want the node's own", got)
	}
	if !strings.Contains(log.String(), "failed to open the console on localhost") {
		t.Errorf("no warning in %q", &log)
	}
}
