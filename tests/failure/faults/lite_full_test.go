//go:build full

package faults

import (
	"path/filepath"
	"testing"

	"trine/internal/rocketclient"
	"trine/tests/support/nodes"
)

// TestLiteTopicsContinueAfterRestoresAndAtASlave: a group's position belongs to the topic, and is deleted with it.
func TestLiteTopicsContinueAfterRestoresAndAtASlave(t *testing.T) {
	c := dev(t, 3)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	file := filepath.Join(t.TempDir(), "lite.trinebackup")
	backup := func(verb string, more ...string) {
		t.Helper()
		if out, err := nodes.Trine(append([]string{"backup", verb, file, "--topic", "chats", "--http", c.Hosts[0] + ":15672"}, more...)...); err != nil {
			t.Fatal(out, err)
		}
	}
	l := nodes.Lite{Host: c.Hosts[1], Topic: "chats", Group: "readers"}
	expect := func(what string, from, n int) {
		t.Helper()
		must(l.Subscribe("ann"))
		got, err := l.Take(n)
		must(err)
		same(t, what, got, lines(from, n))
	}
	c.SetBroker(t, 1, "brokerRole=SYNC_MASTER")
	c.RocketTyped(t, "chats", "LITE", 2, 1)
	c.Until(t, 1, c.Whole)
	must(l.Send("ann", lines(0, 100)...))
	expect("at first", 0, 40)
	backup("create")
	expect("after the backup", 40, 20)

	backup("restore", "--force")
	expect("in the replaced topic", 40, 10)
	backup("restore", "--as", "copy")
	l.Topic = "copy"
	c.Until(t, 1, c.Whole)
	must(l.Send("ann", lines(100, 5)...))
	expect("under another name", 40, 65)

	const deleteTopic = 215
	_, err := rocketclient.Call(t.Context(), c.Hosts[0]+":10911", deleteTopic, map[string]string{"topic": "copy"}, "")
	must(err)
	c.RocketTyped(t, "copy", "LITE", 2, 1)
	c.Until(t, 1, c.Whole)
	must(l.Send("ann", lines(1000, 200)...))
	expect("in a new topic of that name", 1000, 10)

	c.Do(t, "kill", 1)
	expect("without the master", 1010, 190)
}
