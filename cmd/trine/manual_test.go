package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// manualCommand matches the arguments of a command in a code block or a sentence.
var manualCommand = regexp.MustCompile("(?m)(?:^ *(?:\\$ )?|`|\\| |&& |\t)(?:bin/|go run ./cmd/)?trine ([a-z][^`|>#;&()\n]*)")

func TestTheManualNamesCommandsThatExist(t *testing.T) {
	seen := map[string]bool{}
	placeholders := strings.NewReplacer("'", "", `"`, "", "…", "", "$n", "1")
	for _, pattern := range []string{"README.md", "CHANGELOG.md", "docs/*.md", "docs/*/*.md"} {
		pages, err := filepath.Glob("../../" + pattern)
		if err != nil || len(pages) == 0 {
			t.Fatalf("no pages match %s: %v", pattern, err)
		}
		for _, page := range pages {
			text, err := os.ReadFile(page)
			if err != nil {
				t.Fatal(err)
			}
			for _, m := range manualCommand.FindAllStringSubmatch(strings.ReplaceAll(string(text), "\\\n", " "), -1) {
				line := strings.TrimSpace(m[1])
				if seen[line] {
					continue
				}
				seen[line] = true
				if err := parseCommand(strings.Fields(placeholders.Replace(line))); err != nil {
					t.Errorf("%s: trine %s: %v", page, line, err)
				}
			}
		}
	}
	if len(seen) < 50 {
		t.Errorf("only %d commands found: is the pattern right?", len(seen))
	}
}

func TestMistakesInTheManualsCommandsAreFound(t *testing.T) {
	for _, line := range []string{"queues-list", "queue lsit", "queue list --nope 1", "queue list --nope", "status --wait soon"} {
		if parseCommand(strings.Fields(line)) == nil {
			t.Errorf("trine %s was accepted", line)
		}
	}
}

// parseCommand returns an error unless trine knows a command and its flags. The last flag may lack its value.
func parseCommand(args []string) error {
	root := program()
	root.InitDefaultHelpCmd()
	root.InitDefaultCompletionCmd()
	lastFlag := args[len(args)-1]
	if strings.HasPrefix(lastFlag, "--") && !strings.Contains(lastFlag, "=") {
		args = args[:len(args)-1]
	} else {
		lastFlag = ""
	}
	cmd, rest, err := root.Find(args)
	if err != nil {
		return err
	}
	cmd.InitDefaultHelpFlag()
	if err := errors.Join(cmd.ParseFlags(rest), unknownCommand(root, args)); err != nil {
		return err
	}
	if lastFlag != "" && !strings.Contains(cmd.Long+cmd.UsageString(), lastFlag) {
		return fmt.Errorf("the help does not mention %s", lastFlag)
	}
	return nil
}
