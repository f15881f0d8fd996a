package shovel

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/transfer"
	"trine/tests/support/inventory"
)

func parse(t *testing.T, keys string) (*Definition, error) {
	var value any
	d := json.NewDecoder(strings.NewReader(`{"src-uri": "amqp://", "dest-uri": "amqp://", ` + keys + `}`))
	d.UseNumber()
	if err := d.Decode(&value); err != nil {
		t.Fatal(err)
	}
	return Parse("s", value)
}

func TestDefaultsAndOldNames(t *testing.T) {
	d, err := parse(t, `"src-queue": "q", "src-queue-args": []`)
	if err != nil || d.ackMode != transfer.OnConfirm || d.prefetch != 1000 || d.reconnectDelay != 5*time.Second || d.deleteAfter != never {
		t.Errorf("defaults: %+v, %v", d, err)
	}
	d, err = parse(t, `"src-queue": "q", "prefetch-count": 7, "delete-after": 1, "src-delete-after": 2, "add-timestamp-header": true`)
	if err != nil || d.prefetch != 7 || d.deleteAfter != 2 || !d.timestampHeader {
		t.Errorf("old names: %+v, %v", d, err)
	}
}

func TestInvalidDefinitionsAreExplained(t *testing.T) {
	const q = `"src-queue": "q", `
	for keys, want := range map[string]string{
		`"dest-queue": "q"`:                             "Must specify 'src-exchange' or 'src-queue'",
		`"src-queue": ""`:                               "src-queue must not be empty",
		`"src-queue": 1`:                                "src-queue should be binary, actually was 1",
		`"src-qeue": "q"`:                               "terms [src-qeue] in s",
		q + `"src-exchange": "x"`:                       "Cannot specify 'src-exchange' and 'src-queue'",
		q + `"dest-exchange": "x", "dest-queue": "q"`:   "Cannot specify 'dest-exchange' and 'dest-queue'",
		q + `"ack-mode": "no-ack", "delete-after": 1`:   "Cannot specify 'no-ack' and numerical 'delete-after'",
		q + `"ack-mode": "never"`:                       `ack-mode should be one of [<<"no-ack">>,<<"on-publish">>,<<"on-confirm">>]`,
		q + `"src-delete-after": -1`:                    "greater than or equal to 0",
		q + `"src-prefetch-count": 70000`:               "from 0 to 65535",
		q + `"reconnect-delay": "5"`:                    "reconnect-delay should be a number",
		q + `"dest-predeclared": "yes"`:                 `should be boolean, actually was <<"yes">>`,
		q + `"dest-queue-args": 1`:                      "dest-queue-args not a list 1",
		q + `"dest-publish-properties": {"headers": 1}`: "terms [headers] in dest-publish-properties",
		q + `"src-delete-after-duration": 0`:            "should be a positive integer",
		q + `"dest-uri": []`:                            "dest-uri: the list of URIs is empty",
		q + `"dest-protocol": "amqp10"`:                 "AMQP 1.0 is not supported",
	} {
		if _, err := parse(t, keys); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %s", keys, err, want)
		}
	}
}

func TestLocalEndUsesOnlyTheCredentialsAndVirtualHostOfItsURI(t *testing.T) {
	d, err := parse(t, `"src-queue": "q", "src-protocol": "local", "src-uri": "amqps://ann:secret@mq:5671/shop", "dest-uri": "amqp://mq"`)
	if err != nil {
		t.Fatal(err)
	}
	source, dest := d.Source.URIs[0], d.Dest.URIs[0]
	if source.String() != "amqp:///shop" || source.Username() != "ann" || dest.Local() {
		t.Errorf("source %s as %q, destination %s", source, source.Username(), dest)
	}
}

func TestNewKeysRequireTheirClusterVersion(t *testing.T) {
	for key, isNew := range map[string]bool{`"src-protocol": "local"`: false, `"dest-protocol": "local"`: false, `"src-consumer-name": ""`: false,
		`"src-delete-after-duration": 1`: false, `"dest-unroutable": "drop"`: true} {
		d, err := parse(t, `"src-queue": "q", `+key)
		if err != nil {
			t.Fatal(err)
		}
		before, after := d.CheckVersion(core.OldestVersion), d.CheckVersion(core.SafeDefaultsVersion)
		if (before != nil) != isNew || after != nil {
			t.Errorf("%s: got %v before the version is raised, and %v afterward", key, before, after)
		}
	}
}

func TestEveryKeyOfRabbitMQIsReadOrListedAsUnsupported(t *testing.T) {
	inventory.Check(t, "testdata/keys.txt", func(entry string) bool {
		key, isProperty := strings.CutPrefix(entry, "property ")
		member := fmt.Sprintf(`%q: null`, key)
		if isProperty {
			member = `"dest-publish-properties": {` + member + `}`
		}
		_, err := parse(t, member)
		return !strings.Contains(fmt.Sprint(err), "terms ["+key+"]")
	})
}
