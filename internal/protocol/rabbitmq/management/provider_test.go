package management

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"testing"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"trine/internal/protocol/rabbitmq/schema"
	"trine/internal/service/auth"
	"trine/internal/service/definitions"
	"trine/internal/service/operation"
)

// planDefinitions plans a document as trine definitions apply does.
func (s *stage) planDefinitions(document any, prune bool) (operation.Steps, error) {
	encoded, isText := document.([]byte)
	if !isText {
		encoded, _ = json.Marshal(document)
	}
	r := definitions.Request{Caller: auth.Principal{User: "guest"}, Client: operator("guest").From, Prune: prune}
	s.must(json.Unmarshal(encoded, &r.Sections))
	return schema.Provider{Service: s.api.ops}.Plan(s.t.Context(), r)
}

// applyDefinitions applies a document, and checks that nothing is left to change.
func (s *stage) applyDefinitions(document any, prune bool) *operation.Plan {
	s.t.Helper()
	steps, err := s.planDefinitions(document, prune)
	s.must(err)
	s.must(steps.Apply(s.t.Context()))
	again, err := s.planDefinitions(document, prune)
	if s.must(err); len(again.Plan().Changes) > 0 {
		s.t.Errorf("a second apply would make the changes %+v", again.Plan().Changes)
	}
	return steps.Plan()
}

func (s *stage) exportDefinitions() map[string]any {
	exported, err := schema.Provider{Service: s.api.ops}.Export(s.t.Context(), definitions.Request{})
	s.must(err)
	return exported
}

func TestExportRecreatesTheClusterWithAllCredentials(t *testing.T) {
	source, target := newStageWithUsers(t), newStageWithUsers(t)
	for _, name := range []string{"rabbitmq-4.0.5-vhost.json", "rabbitmq-4.0.5.json"} {
		file, err := os.ReadFile("../clienttest/testdata/definitions/" + name)
		source.must(err)
		source.applyDefinitions(file, false)
	}
	source.fill("q", 0)
	source.must(source.dial().QueueBind("q", "", "amq.headers", false, amqp091.Table{"a": int16(1), "b": int32(2)}))
	source.applyDefinitions(object{"users": []object{{"name": "app", "password": "app", "tags": "management"}, {"name": "off", "disabled": true},
		{"name": "guest", "password": "changed", "tags": "administrator"}}}, false) // each process salts the default password anew
	exported := source.exportDefinitions()
	if plan := source.applyDefinitions(exported, true); len(plan.Changes) > 0 {
		t.Errorf("the export changes its own cluster: %+v", plan.Changes)
	}

	target.applyDefinitions(exported, false)
	want, _ := json.Marshal(exported)
	if got, _ := json.Marshal(target.exportDefinitions()); !bytes.Equal(got, want) {
		t.Errorf("the target exports\n%s\nwant\n%s", got, want)
	}
	users := target.api.ops.Users()
	if off, _ := users.Account("off"); !off.Disabled || !users.Knows("app", "app") || users.Iterations("app", auth.Mechanisms[1]) == 0 {
		t.Error("a user has lost keys, or is no longer disabled")
	}
	target.applyDefinitions(object{"users": []object{{"name": "app", "tags": "monitoring"}}}, false)
	target.wantAs("app", 200, "GET", "nodes", nil)
}

func TestApplyRefusesWhatItWouldIgnore(t *testing.T) {
	s := newStageWithUsers(t)
	s.fill("q", 0)
	s.want(201, "PUT", "exchanges/%2F/x", object{"type": "topic"})
	for document, want := range map[string]string{
		`{"queues":[{"vhost":"/","name":"q","arguments":{"x-max-length":1}}]}`:           "x-max-length",
		`{"queues":[{"vhost":"/","name":"q","arguments":{"owner":"me"}}]}`:               "owner",
		`{"queues":[{"vhost":"/","name":"q","type":"quorum"}]}`:                          "x-queue-type",
		`{"exchanges":[{"vhost":"/","name":"x","type":"direct"}]}`:                       `exchange "x"`,
		`{"queues":[{"vhost":"/","name":"new","durabel":true}]}`:                         `unknown field "durabel"`,
		`{"users":[{"name":"a"},{"name":"a"}]}`:                                          "repeated",
		`{"permissions":[{"vhost":"/","user":"guest","raed":".*"}]}`:                     `unknown field "raed"`,
		`{"users":[{"name":"a","pasword_file":"x"}]}`:                                    "or password_file",
		`{"queues":[{"vhost":"/","name":123}]}`:                                          "put 123 in quotes",
		`{"queues":[{"vhost":"/","name":"a"},{"vhost":"/"}]}`:                            `entry 2 of section "queues" has no name`,
		`{"users":[{"name":"a","password":""}]}`:                                         "must not be empty",
		`{"users":[{"name":"a","keys":{"rocketmq":{}}}]}`:                                "incomplete",
		`{"users":[{"name":"guest"}]}`:                                                   "last administrator",
		`{"parameters":[{"vhost":"/","component":"shovle","name":"s","value":{"a":1}}]}`: "shovle",
	} {
		if _, err := s.planDefinitions([]byte(document), false); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got the error %v, want %q", document, err, want)
		}
	}
}

func TestApplyCreatesDurableObjectsByDefault(t *testing.T) {
	s := newStageWithUsers(t)
	s.applyDefinitions([]byte(`{"exchanges":[{"vhost":"/","name":"x","type":"topic"}],"queues":[{"vhost":"/","name":"q","durable":null}]}`), false)
	for _, path := range []string{"exchanges/%2F/x", "queues/%2F/q"} {
		if durable := s.get(path).(object)["durable"]; durable != true {
			t.Errorf("%s: durable is %v", path, durable)
		}
	}
}

func TestApplyWarnsOnceAboutAnUnknownTag(t *testing.T) {
	s := newStageWithUsers(t)
	document := []byte(`{"users":[{"name":"ops","tags":["adminstrator","monitoring"]}]}`)
	if warnings := s.applyDefinitions(document, false).Warnings; len(warnings) != 1 || !strings.Contains(warnings[0], `"adminstrator"`) {
		t.Errorf("got the warnings %q, want one about the misspelled tag", warnings)
	}
	if warnings := s.applyDefinitions(document, false).Warnings; len(warnings) > 0 {
		t.Errorf("the unchanged user causes the warnings %q", warnings)
	}
}

func TestPruningKeepsMessagesAndTheCaller(t *testing.T) {
	s := newStageWithUsers(t)
	s.fill("q", 3)
	for _, path := range []string{"users/old", "vhosts/empty", "vhosts/used", "queues/used/q", "exchanges/%2F/x"} {
		s.want(201, "PUT", path, object{"tags": ""})
	}
	s.want(201, "POST", "bindings/%2F/e/x/q/q", nil)
	s.want(201, "PUT", "policies/%2F/roomy", object{"pattern": "", "priority": 1, "definition": object{"max-length": 9}})
	s.want(201, "PUT", "policies/used/old", object{"pattern": "", "definition": object{"max-length": 9}})
	s.want(201, "POST", "bindings/%2F/e/amq.headers/q/q", object{"arguments": object{"n": 1}})
	document := object{"policies": []object{{"vhost": "/", "name": "tight", "pattern": "", "definition": object{"max-length": 1}}}}
	for _, section := range []string{"users", "vhosts", "queues", "exchanges", "bindings"} {
		document[section] = []object{}
	}
	if plan := s.applyDefinitions(document, true); plan.Messages > 0 || len(plan.Warnings) == 0 {
		t.Errorf("the plan deletes %d messages, and has the warnings %q", plan.Messages, plan.Warnings)
	}
	for _, path := range []string{"users/guest", "queues/used/q", "queues/%2F/q", "policies/%2F/roomy", "permissions/used/guest"} {
		s.want(200, "GET", path, nil)
	}
	for _, path := range []string{"users/old", "vhosts/empty", "exchanges/%2F/x", "policies/used/old"} {
		s.want(404, "GET", path, nil)
	}
	if left := s.get("exchanges/%2F/amq.headers/bindings/source").([]any); len(left) > 0 {
		t.Errorf("a binding with arguments was not pruned: %v", left)
	}
}

// BenchmarkPlanDefinitions plans a file with equally many users, permissions, queues, exchanges and bindings.
func BenchmarkPlanDefinitions(b *testing.B) {
	for _, objects := range []int{10_000, 100_000} {
		b.Run(fmt.Sprint(objects), func(b *testing.B) {
			all := map[string][]object{}
			for i := range objects / 5 {
				name := fmt.Sprint("n", i)
				for section, e := range map[string]object{
					"users":       {"name": name, "password": name},
					"permissions": {"vhost": "/", "user": name, "configure": "^" + name, "write": ".*", "read": ".*"},
					"queues":      {"vhost": "/", "name": name},
					"exchanges":   {"vhost": "/", "name": name, "type": "topic"},
					"bindings":    {"vhost": "/", "source": name, "destination": name, "destination_type": "queue"},
				} {
					all[section] = append(all[section], e)
				}
			}
			s := newStageWithUsers(b)
			document, _ := json.Marshal(all)
			for b.Loop() {
				_, err := s.planDefinitions(document, false)
				s.must(err)
			}
		})
	}
}
