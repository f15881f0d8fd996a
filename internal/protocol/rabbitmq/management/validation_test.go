package management

import (
	"os"
	"strings"
	"testing"

	"trine/internal/protocol/rabbitmq/schema"
)

func TestCheckEntriesAgreesWithImport(t *testing.T) {
	s := newStageWithUsers(t)
	queue := func(host, rest string) string { return `"queues":[{"name":"q","vhost":"` + host + `",` + rest + `}]` }
	const streams = `"vhosts":[{"name":"s","metadata":{"default_queue_type":"stream"}}],`
	for _, c := range [][2]string{ // sections, and the expected error
		{`"exchanges":[{"name":"x","vhost":"/","type":"topc"}]`, `section "exchanges" ("x"): unknown exchange type 'topc'`},
		{`"exchanges":[{"name":"x","vhost":"/","type":"topic","arguments":{"alternate-exchange":1}}]`, "alternate-exchange"},
		{queue("/", `"arguments":{"x-queue-type":"qourum"}`), "unsupported queue type 'qourum'"},
		{queue("/", `"arguments":{"x-message-ttl":"soon"}`), "x-message-ttl"},
		{queue("/", `"durable":false,"arguments":{"x-queue-type":"quorum"}`), "non-durable"},
		{streams + queue("s", `"arguments":{"x-message-ttl":1}`), "x-message-ttl"},
		{`"vhosts":[{"name":"v","default_queue_type":"qourum"}]`, "invalid queue type"},
		{`"users":[{"name":"u","password_hash":"?"}]`, "not_base64"},
		{`"permissions":[{"user":"guest","vhost":"/","configure":"(","write":"","read":""}]`, `section "permissions"`},
		{`"topic_permissions":[{"user":"guest","vhost":"/"}]`, "exchange"},
		{`"exchanges":[{"name":"amq.topic","vhost":"/"}],` + queue("/", `"arguments":{"x-message-ttl":1}`), ""},
	} {
		file, want := "{"+c[0]+"}", c[1]
		if err := schema.CheckEntries([]byte(file)); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("check of %s: %v; want %q", file, err, want)
		}
		if code, v := ask(t, s.api, "POST", "/api/definitions", file); want == "" && code != 204 || want != "" && code != 400 {
			t.Errorf("import of %s: status %d, %v", file, code, v)
		}
	}
}

func TestCheckEntriesAcceptsRabbitMQExport(t *testing.T) {
	file, err := os.ReadFile("../clienttest/testdata/definitions/rabbitmq-4.0.5.json")
	if err == nil {
		err = schema.CheckEntries(file)
	}
	if err != nil {
		t.Fatal(err)
	}
}
