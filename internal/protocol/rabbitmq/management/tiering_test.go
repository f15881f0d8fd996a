package management

import (
	"fmt"
	"strings"
	"testing"

	"trine/internal/core"
)

func TestTieringPolicyIsValidated(t *testing.T) {
	s := newStage(t)
	refused := func(applyTo string, definition object, want string) {
		t.Helper()
		policy := object{"vhost": "/", "name": "p", "pattern": "", "apply-to": applyTo, "definition": definition}
		for path, body := range map[string]object{"policies/%2F/p": policy, "definitions": {"policies": []object{policy}}} {
			method := "PUT"
			if path == "definitions" {
				method = "POST"
			}
			if code, got, _ := s.ask(method, path, body); code != 400 || !strings.Contains(fmt.Sprint(got), want) {
				t.Errorf("%s with %v: got %d %v, want %q", path, definition, code, got, want)
			}
		}
	}
	refused("streams", object{"remote-storage": true}, "no bucket")
	s.api.ops.HasBucket = true
	refused("streams", object{"remote-storage": "yes"}, "use true, false or delete")
	refused("streams", object{"remote-storage": object{}}, "use true, false or delete")
	refused("queues", object{"remote-storage": true}, "only to streams")
	refused("streams", object{"remote-storage": true, "local-max-age": "0s"}, "not a valid local-max-age")
	refused("streams", object{"remote-storage": true, "local-max-length-bytes": 0}, "not a valid local-max-length-bytes")
	refused("streams", object{"local-max-age": "1h"}, "require remote-storage")
}

func TestOnlyExplicitPolicyDeletesRemoteHistory(t *testing.T) {
	s := newStage(t)
	s.api.ops.HasBucket = true
	expect := func(want core.Tiering) {
		t.Helper()
		s.core.Idle()
		for _, name := range []string{"events", "events-0", "events-1"} {
			if got := s.api.f.View().Queue("/", name).Stream.Keep.Tier; got != want {
				t.Errorf("%s: got %+v, want %+v", name, got, want)
			}
		}
	}
	policy := func(definition object) object {
		return object{"vhost": "/", "name": "p", "pattern": "^events", "apply-to": "streams", "definition": definition}
	}
	s.want(201, "PUT", "queues/%2F/events", object{"durable": true, "arguments": object{"x-queue-type": "stream"}})
	s.want(204, "POST", "definitions", object{"policies": []object{
		policy(object{"remote-storage": true, "local-max-age": "2s", "local-max-length-bytes": 500})}})
	s.want(204, "PUT", "stream/super-streams/%2F/events", object{"partitions": 2})
	expect(core.Tiering{Upload: true, LocalMs: 2000, LocalBytes: 500})
	s.want(204, "DELETE", "policies/%2F/p", nil)
	expect(core.Tiering{})
	s.want(201, "PUT", "policies/%2F/p", policy(object{"remote-storage": false}))
	expect(core.Tiering{})
	s.want(204, "PUT", "policies/%2F/p", policy(object{"remote-storage": "delete"}))
	expect(core.Tiering{Discard: true})
}
