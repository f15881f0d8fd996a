package management

import (
	"reflect"
	"sync"
	"testing"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"trine/internal/core"
	"trine/internal/front/fronttest"
	"trine/internal/protocol/rabbitmq/operations"
	"trine/internal/protocol/rabbitmq/topology"
)

func TestDeletionProtectionKeepsTheOtherFieldsOfAVirtualHost(t *testing.T) {
	s := newStage(t)
	s.want(201, "PUT", "vhosts/shop", object{"description": "orders", "tags": "a"})
	for _, path := range []string{"vhosts/shop", "vhosts/%2F"} {
		want := s.get(path).(object)["metadata"].(object)
		want[operations.ProtectedKey] = true
		s.want(204, "POST", path+"/deletion/protection", nil)
		s.want(412, "DELETE", path, nil)
		got := s.get(path).(object)
		if !reflect.DeepEqual(got["metadata"], want) || got[operations.ProtectedKey] != true {
			t.Errorf("%s is %v, want it protected with the metadata %v", path, got, want)
		}
		s.want(204, "DELETE", path+"/deletion/protection", nil)
		s.want(204, "DELETE", path, nil)
		s.want(404, "POST", path+"/deletion/protection", nil)
	}
}

func TestLateProtectionDoesNotRestoreADeletedVirtualHost(t *testing.T) {
	s := newStage(t)
	s.want(201, "PUT", "vhosts/shop", nil)
	var once sync.Once
	s.core.Fail(func(string, string) error { // the deletion overtakes the request
		once.Do(func() { s.core.ApplyNow(core.Change{Key: topology.PutHost("shop", topology.HostDoc{}).Key}) })
		return nil
	})
	s.want(404, "POST", "vhosts/shop/deletion/protection", nil)
	s.want(404, "GET", "vhosts/shop", nil)
}

func TestManagementUserSeesOnlyItsVirtualHostsAndChangesNoReplicas(t *testing.T) {
	s := newStageWithUsers(t)
	hash := s.get("auth/hash_password/app").(object)["ok"]
	s.want(201, "PUT", "users/app", object{"password_hash": hash, "tags": "management"})
	s.want(201, "PUT", "vhosts/shop", nil)
	s.want(201, "PUT", "permissions/shop/app", object{"configure": ".*", "write": ".*", "read": ".*"})
	s.declareQuorum("hidden", 1)
	s.want(201, "PUT", "queues/shop/of-guest", object{"durable": true})
	for _, c := range []struct {
		status       int
		method, path string
	}{
		{201, "PUT", "queues/shop/of-app"},
		{204, "PUT", "queues/shop/of-guest"},
		{401, "GET", "queues/quorum/%2F/hidden/status"},
		{401, "POST", "queues/quorum/shop/of-app/replicas/add"},
		{401, "DELETE", "queues/quorum/shop/of-app/replicas/delete"},
		{401, "POST", "queues/quorum/replicas/on/trine@node1/grow"},
		{401, "DELETE", "queues/quorum/replicas/on/trine@node1/shrink"},
		{401, "POST", "vhosts/shop/deletion/protection"},
		{401, "DELETE", "vhosts/shop/deletion/protection"},
		{401, "GET", "auth/attempts/trine@node1"},
		{401, "GET", "auth/hash_password/x"},
	} {
		status, body, _ := s.askAs("app", c.method, c.path, object{"durable": true})
		if status != c.status {
			t.Errorf("%s %s: status %d, %v; want %d", c.method, c.path, status, body, c.status)
		}
	}
	for _, user := range []string{"app", "guest"} {
		_, got, _ := s.askAs("app", "GET", "users/"+user+"/queues?columns=name", nil)
		want := []any{object{"name": "of-" + user}}
		if !reflect.DeepEqual(got, want) {
			t.Errorf("queues of %s: got %v, want %v", user, got, want)
		}
	}
}

func TestLoginAttemptsAreCountedByProtocol(t *testing.T) {
	s := newStageWithUsers(t, fronttest.Nodes(2)) // Node 2 has no address, so requests to it fail.
	s.dial()
	if _, err := amqp091.Dial("amqp://guest:wrong@" + s.at); err == nil {
		t.Fatal("a wrong password was accepted")
	}
	for range 2 {
		s.askAs("stranger", "GET", "whoami", nil)
	}
	got := s.get("auth/attempts/trine@node1")
	want := []any{
		object{"protocol": "amqp091", "auth_attempts": 2.0, "auth_attempts_failed": 1.0, "auth_attempts_succeeded": 1.0},
		object{"protocol": "http", "auth_attempts": 3.0, "auth_attempts_failed": 2.0, "auth_attempts_succeeded": 1.0},
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	s.want(503, "GET", "auth/attempts/trine@node2", nil)
	s.want(404, "GET", "auth/attempts/trine@node9", nil)
}
