package auth

import (
	"strings"
	"testing"
)

func TestTopicPermissionExpandsTheClientID(t *testing.T) {
	topic := &Topic{User: "ann", Write: `^{username}\.{client_id}$`, Read: `^commands\.{client_id}\.`}
	if err := topic.compile(""); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		id, key string
		allowed bool
	}{
		{"d1", "commands.d1.#", true},
		{"d1", "commands.d2.#", false},
		{"d(1", "commands.d(1.x", true},
		{"site/d1", "commands.site.d1.x", true},
		{"..", "commands.d2.x", false},
		{"*", "commands.*.#", false},
		{"#", "commands.#.x", false},
		{"", "commands..x", false},
	} {
		if got := topic.ForClient(c.id).MayRead(c.key); got != c.allowed {
			t.Errorf("client %q may read %q: %v, want %v", c.id, c.key, got, c.allowed)
		}
	}
	if own := topic.ForClient("d1"); !own.MayWrite([]byte("ann.d1")) || own.MayWrite([]byte("ann.d2")) {
		t.Error("the write permission is not limited to the client's topic")
	}
}

func TestLookaheadDeniesIfTheClientIDCannotBeInserted(t *testing.T) {
	const pattern = `^{username}\.(?!{client_id}$)`
	topic := &Topic{User: "ann", Write: pattern, Read: pattern}
	err := topic.compile("")
	if err != nil {
		t.Fatal(err)
	}
	for id, want := range map[string]bool{"d1": false, "d2": true, "d#": false, strings.Repeat("d", 3000): false} {
		own := topic.ForClient(id)
		if read, write := own.MayRead("ann.d1"), own.MayWrite([]byte("ann.d1")); read != want || write != want {
			t.Errorf("client %.10q: read %v and write %v, want %v", id, read, write, want)
		}
	}
}
