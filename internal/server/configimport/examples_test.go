package configimport

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// The files in testdata list the names of the settings in each broker's example files. A name can be followed by the
// values for which it may be skipped without a warning, because Trine already behaves that way, or by the word "tuning".
func TestNoSettingOfTheExampleFilesIsSkippedSilently(t *testing.T) {
	// The other settings apply only if these are present.
	contexts := map[Broker]string{
		RabbitMQ: "listeners.ssl.context = 5671\nmanagement.ssl.port = 15671\nssl_options.verify = verify_peer\n" +
			"ssl_options.cacertfile = context.pem\nauth_mechanisms.9 = EXTERNAL\nmqtt.listeners.tcp.context = 1883\n" +
			"stomp.listeners.tcp.context = 61613\nweb_mqtt.tcp.port = 15675\nweb_stomp.tcp.port = 15674\n",
		Kafka:    "listeners = PLAINTEXT://:9092\n",
		RocketMQ: "listenPort = 10911\n",
	}
	for broker, context := range contexts {
		list, err := os.ReadFile(filepath.Join("testdata", string(broker)+".keys"))
		if err != nil {
			t.Fatal(err)
		}
		file := filepath.Join(t.TempDir(), "settings.conf")
		convert := func(text string) *Result {
			if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
			r, err := ReadFile(file, Options{Broker: broker})
			if err != nil {
				t.Fatalf("%s: %v", text, err)
			}
			return r
		}
		without := outcome(convert(context))
		for line := range strings.Lines(string(list)) {
			fields := strings.Fields(line)
			if fields[0] == "#" {
				continue
			}
			var silent []string
			values := []string{"true", "false", "5", "text"}
			for _, value := range values {
				if slices.Equal(outcome(convert(context+fields[0]+" = "+value)), without) {
					silent = append(silent, value)
				}
			}
			if len(silent) == len(values) {
				silent = []string{"tuning"}
			}
			if !slices.Equal(silent, fields[1:]) {
				t.Errorf("%s: %s is skipped silently for %q, want %q", broker, fields[0], silent, fields[1:])
			}
		}
	}
}

// outcome returns what a user notices of an import: Trine's settings, the warnings and the errors.
func outcome(r *Result) (all []string) {
	for _, l := range r.Lines {
		for _, s := range l.Became {
			all = append(all, s.Key+" = "+s.Value)
		}
		if l.Status >= Warning {
			all = append(all, l.Name+": "+l.Why)
		}
	}
	slices.Sort(all)
	return all
}
