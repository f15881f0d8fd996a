package main

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

// readingVerbs are the last words of the commands that change nothing.
var readingVerbs = strings.Fields(`list describe show status check verify permissions bindings upstreams links export read
	authenticate audit events doctor version lost report shared reference`)

// unplanned has the other commands that need no plan, by the reason. A name includes the commands below it.
var unplanned = map[string][]string{
	"it sends or receives messages, as a client does": {"produce", "consume", "queue get", "queue publish", "exchange publish", "topic publish"},
	"it starts or controls processes":                 {"serve", "dev", "drill", "node advertise", "config haproxy"},
	"it only prints, or writes a new file":            {"backup create", "config import", "secret", "documents"},
}

// destroyingVerbs are the last words of the commands that can delete messages or objects.
var destroyingVerbs = strings.Fields("delete purge remove restore reset revoke unbind unshare close abort discard elect recover")

// flagExceptions has the flags that a command lacks, by the reason.
var flagExceptions = map[string][]string{
	"its output is the log of an installation": {"setup --json"},
}

func TestEveryChangingCommandHasTheCommonFlags(t *testing.T) {
	unused := map[string]bool{}
	for _, entries := range flagExceptions {
		for _, entry := range entries {
			unused[entry] = true
		}
	}
	eachCommand(program(), func(path string, cmd *cobra.Command) {
		if cmd.Name() == "list" && !cmd.HasAlias("ls") {
			t.Errorf("trine %s lacks the alias ls", path)
		}
		if slices.Contains(readingVerbs, cmd.Name()) || isUnplanned(path) {
			return
		}
		required := []string{"dry-run", "json"}
		if slices.Contains(destroyingVerbs, cmd.Name()) || cmd.Flag("yes") != nil {
			required = append(required, "yes")
		}
		switch cmd.Name() {
		case "create":
			required = append(required, "if-not-exists")
		case "delete":
			required = append(required, "if-exists")
		}
		for _, name := range required {
			switch f, entry := cmd.Flag(name), path+" --"+name; {
			case f == nil && unused[entry]:
				delete(unused, entry)
			case f == nil:
				t.Errorf("trine %s lacks --%s; use remote.Changer, or list the command as one that changes nothing", path, name)
			case name == "yes" && f.Shorthand != "y":
				t.Errorf("trine %s lacks -y", path)
			}
		}
	})
	for entry := range unused {
		t.Errorf("the exception %q is no longer needed", entry)
	}
}

func isUnplanned(path string) bool {
	for _, names := range unplanned {
		if slices.ContainsFunc(names, func(name string) bool { return strings.HasPrefix(path+" ", name+" ") }) {
			return true
		}
	}
	return false
}

func TestHelpNamesNoRelease(t *testing.T) {
	release := regexp.MustCompile(`(?:^|[^.\d])0\.\d+\.\d+(?:$|[^.\d]|\.\s)`)
	eachCommand(program(), func(path string, cmd *cobra.Command) {
		if found := release.FindString(cmd.Long + "\n" + cmd.LocalFlags().FlagUsages()); found != "" {
			t.Errorf("the help of trine %s names the release %q, which belongs in the upgrade steps", path, found)
		}
	})
}
