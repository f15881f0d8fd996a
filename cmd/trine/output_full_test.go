//go:build full

package main

import (
	"encoding/json"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// TestNoCommandPrintsControlCharacters has clients put control characters into everything that they can name.
func TestNoCommandPrintsControlCharacters(t *testing.T) {
	const name = controlName
	p := startOn(t, "127.0.142.1", "--log-level", "debug")
	// AMQP removes line breaks from the names of queues and exchanges.
	queue := strings.NewReplacer("\r", "", "\n", "").Replace(name)
	backup := filepath.Join(t.TempDir(), "all.trinebackup")
	check := func(what any, out string) {
		t.Helper()
		if strings.ContainsAny(out, "\x1b\a\u009b\u202e\x7f\r") || strings.Contains(out, "\nforged") {
			t.Errorf("%q printed control characters: %q", what, out)
		}
	}
	run := func(commands [][]string) {
		t.Helper()
		for _, args := range commands {
			out, err := p.command(args...)
			if check(args, out); err != nil || !strings.Contains(out, "forged") {
				t.Errorf("%q does not show the name: %v: %q", args, err, out)
			}
		}
	}
	run([][]string{{"vhost", "create", name, "--description", name}, {"user", "grant", "guest", "-p", name},
		{"user", "create", name, "--password", "x", "--tags", queue, "--grant", name}, {"user", "set-tags", name, name},
		{"policy", "set", name, "-p", name, "--pattern", name, "-d", "dead-letter-exchange=" + name},
		{"queue", "create", queue, "-p", name, "-a", name + "=" + name},
		{"exchange", "create", queue, "-p", name}, {"exchange", "bind", queue, queue, "-p", name, "-k", name},
		{"queue", "publish", queue, queue, "-p", name, "--header", name + "=" + name, "--property", "type=" + name},
		{"queue", "get", queue, "-p", name}, {"queue", "get", queue, "-p", name, "--json"}})
	connectWithControlNames(t, p, queue)
	run([][]string{{"status"}, {"status", "--all"}, {"status", "--at-risk"}, {"stream", "list"},
		{"events"}, {"client", "list"}, {"user", "list"}, {"user", "permissions"}, {"vhost", "list"},
		{"policy", "list", "-p", name}, {"queue", "list", "--all"}, {"queue", "describe", queue, "-p", name},
		{"exchange", "list", "-p", name}, {"exchange", "bindings", "-p", name}, {"topic", "read", "clicks"},
		{"topic", "describe", "clicks"}, {"group", "list"}, {"group", "describe", name}})
	if out, err := p.command("backup", "create", backup); err != nil {
		t.Fatal(err, out)
	}
	run([][]string{{"backup", "list", backup}})
	// Every command that asks a node also gets the name as its argument, which covers errors and --json.
	for _, cmd := range remoteCommands(program()) {
		path := strings.Fields(cmd.CommandPath())[1:]
		variants := [][]string{nil, {name}}
		if cmd.Flag("json") != nil {
			variants = append(variants, []string{"--json"})
		}
		for _, more := range variants {
			if (path[0] == "backup" || path[0] == "definitions") && slices.Contains(more, name) {
				continue // the argument is a local file, which clients do not name
			}
			out, _ := p.command(slices.Concat(path, more)...) // most of them fail
			if check(slices.Concat(path, more), out); strings.HasPrefix(out, "[") && !json.Valid([]byte(out)) {
				t.Errorf("%q printed invalid JSON: %q", path, out)
			}
		}
	}
	if check("the log", p.log()); !strings.Contains(p.log(), "forged") {
		t.Error("the log does not show the name")
	}
}
