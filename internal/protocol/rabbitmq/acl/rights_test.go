package acl

import (
	"testing"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/service/auth"
)

type denyingGate struct{ Guest }

func (denyingGate) Check(auth.Principal, ...auth.Need) error { return &core.Error{Kind: core.Denied} }

func (denyingGate) TopicOf(auth.Principal, string, string) *auth.Topic { return &auth.Topic{} }

func TestDenialIsRecognizedRegardlessOfText(t *testing.T) {
	r := &Rights{Principal: auth.Principal{User: "ann"}, Gate: denyingGate{}, VHost: "/"}
	for want, err := range map[string]error{
		"read access to queue 'q' in vhost '/' refused for user 'ann'":                   r.May(Read, auth.Queue, "q"),
		"write access to topic 'k' in exchange 'x' in vhost '/' refused for user 'ann'":  r.noTopic(Write, "x", "k"),
		"write access to all topics in exchange 'x' in vhost '/' refused for user 'ann'": r.MayFeed(nil, "x", nil),
	} {
		if !IsDenial(err) || err.Error() != "ACCESS_REFUSED - "+want {
			t.Errorf("got %v, want the denial %q", err, want)
		}
	}
	if err := wire.Errorf(wire.AccessRefused, "queue '%s' in vhost '/' in exclusive use", "q' refused for user 'ann"); IsDenial(err) {
		t.Errorf("%v counts as a denial", err)
	}
}
