package secured

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"trine/internal/front/events"
)

// Client is one of the example's client programs.
type Client struct {
	Protocol string // as in events
	heading  string
	message  string   // that it sends and prints
	other    []string // renames that make it use a resource that the example does not grant
	refusal  string   // part of its output then
	remedy   string   // suggested for that refusal
}

// The client programs of the example.
var (
	AMQP = Client{"amqp", "Use AMQP", "hello AMQP", []string{`"jobs"`, `"payroll"`, `"job"`, `"pay"`},
		"read access to queue 'payroll' in vhost '/' refused for user 'app'",
		"trine user grant app --vhost / --add --read '^payroll$'"}
	Kafka = Client{"kafka", "Use Kafka", "hello Kafka", []string{"orders", "payroll", "billing", "wages",
		"-G ", "-X session.timeout.ms=6000 -G "}, // a consumer that fails does not leave its group
		"Topic authorization failed", "trine acl allow app --topic payroll --operation describe"}
	Remoting = Client{"rocketmq", "Use RocketMQ with the remoting protocol", "hello remoting", []string{"payments", "salaries"},
		`user "app" may not write to topic "salaries"; to allow it: trine acl allow app --topic salaries --operation write`,
		"trine acl allow app --topic salaries --operation write"}
	GRPC = Client{"rocketmq-grpc", "Use RocketMQ with gRPC", "hello gRPC", []string{"refunds", "salaries"},
		`user "app" may not describe topic "salaries"`, "trine acl allow app --topic salaries --operation describe"}
)

// CheckClients checks that each client can send and receive with its own resources, and is refused others.
// It creates the others, which are named payroll and salaries.
func (e *Example) CheckClients(t *testing.T) {
	e.Shell(t, `trine queue create payroll; trine exchange bind shop payroll --key pay
		trine topic create payroll; trine topic create salaries --protocol rocketmq --queues 1`)
	for _, c := range []Client{AMQP, Kafka, Remoting, GRPC} {
		t.Run(c.Protocol, func(t *testing.T) {
			if out := e.Shell(t, e.script(t, c.heading)); !strings.Contains(out, c.message+"\n") {
				t.Errorf("did not receive %q: %s", c.message, out)
			}
			if got := e.Remedies(t, c); len(got) > 0 {
				t.Errorf("the example's permissions are incomplete: %q", got)
			}
			if out, ok := e.UseOther(t, c); ok || !strings.Contains(out, c.refusal) {
				t.Errorf("want the refusal %q, got: %s", c.refusal, out)
			}
			if got := e.Remedies(t, c); !slices.Contains(got, c.remedy) {
				t.Errorf("got the remedies %q, want %q", got, c.remedy)
			}
		})
	}
}

// UseOther runs a client with the resource that the example does not grant. It reports whether the client succeeds.
func (e *Example) UseOther(t *testing.T, c Client) (output string, ok bool) {
	out, err := e.try(t, e.script(t, c.heading, c.other...))
	return out, err == nil && strings.Contains(out, c.message+"\n")
}

// Remedies returns the commands that the events suggest for a client's protocol, the newest last.
func (e *Example) Remedies(t *testing.T, c Client) (commands []string) {
	t.Helper()
	var events []events.Event
	out := e.Shell(t, "trine events --kind refused --json --protocol "+c.Protocol)
	if err := json.Unmarshal([]byte(out), &events); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	for _, event := range events {
		if event.Remedy != nil {
			commands = append(commands, event.Remedy.Command)
		}
	}
	return commands
}
