package main

import (
	"strings"
	"testing"
)

// TestCommandsOfOtherBrokersNameTheirs: who types what he knows is told a command that there is.
func TestCommandsOfOtherBrokersNameTheirs(t *testing.T) {
	root := program()
	for theirs, here := range elsewhere {
		words := strings.Fields(here)
		cmd, rest, err := root.Find(words)
		if err != nil || cmd == root || !cmd.Runnable() {
			t.Errorf("%s: there is no trine %s", theirs, here)
			continue
		}
		for _, word := range rest {
			if flag, is := strings.CutPrefix(word, "--"); is && cmd.Flag(flag) == nil {
				t.Errorf("%s: trine %s: %s has no flag --%s", theirs, here, cmd.CommandPath(), flag)
			}
		}
		if err := knownElsewhere(root, []string{theirs}); err == nil || !strings.HasSuffix(err.Error(), "the Trine equivalent is: trine "+here) {
			t.Errorf("%s: %v", theirs, err)
		}
	}
	for _, args := range [][]string{{"rabbitmqctl", "list_queues"}, {"kafka-topics.sh", "--list"}, {"mqadmin", "consumerProgress", "-g", "x"}} {
		if knownElsewhere(root, args) == nil {
			t.Errorf("%v is not known", args)
		}
	}
	if err := knownElsewhere(root, []string{"queue", "list"}); err != nil {
		t.Error(err)
	}
}
