// Package manual holds the manual to its word: what it tells people to paste works as it stands there.
package manual

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"trine/tests/support/nodes"
	"trine/tests/support/testtier"
)

func TestMain(m *testing.M) { os.Exit(nodes.Main(m.Run)) }

// javaTools are the command line tools of Kafka and RocketMQ, as the tests have them: a library and a class.
var javaTools = map[string][2]string{
	"kafka-topics.sh":  {"java/tools/lib", "org.apache.kafka.tools.TopicCommand"},
	"kafka-configs.sh": {"java/tools/lib", "kafka.admin.ConfigCommand"},
	"mqadmin":          {"java/rocketmq-tools/lib", "org.apache.rocketmq.tools.command.MQAdminStartup"},
}

var (
	// runnable are the blocks that a page marks as a shell's. Others name machines that only their readers have.
	runnable = regexp.MustCompile("(?ms)^```sh\n(.*?)^```$")
	prints   = regexp.MustCompile(`# prints (.+)`)
	// commands are found in blocks and in sentences.
	commands = regexp.MustCompile("(?m)(?:^ *(?:\\$ )?|`|\\| |&& |\t)(?:bin/|go run ./cmd/)?trine ([a-z][^`|>#;&()\n]*)")
)

func pages(t *testing.T) []string {
	t.Helper()
	all := []string{"../../../README.md", "../../../CHANGELOG.md"}
	for _, pattern := range []string{"../../../docs/*.md", "../../../docs/*/*.md"} {
		found, err := filepath.Glob(pattern)
		if err != nil || len(found) == 0 {
			t.Fatalf("no pages match %s: %v", pattern, err)
		}
		all = append(all, found...)
	}
	return all
}

// paste runs a block as its reader does, and reports whether it works and prints what it says.
func paste(t *testing.T, path, block string) bool {
	cmd := exec.CommandContext(t.Context(), "bash", "-e", "-o", "pipefail", "-c", block)
	cmd.Dir = "../../.."
	cmd.Env = append(os.Environ(), "PATH="+path)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Errorf("%v:\n%s\nprints\n%s", err, block, out)
		return false
	}
	for _, m := range prints.FindAllStringSubmatch(block, -1) {
		if !strings.Contains(string(out), strings.TrimSpace(m[1])) {
			t.Errorf("%s\nprints\n%s", block, out)
			return false
		}
	}
	return true
}

// tools makes a directory with trine and the programs of others, and gives the PATH that begins with it.
func tools(t *testing.T) string {
	t.Helper()
	program, err := nodes.Program()
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	if err := os.Symlink(program, filepath.Join(dir, "trine")); err != nil {
		t.Fatal(err)
	}
	for name, tool := range javaTools {
		text := fmt.Sprintf("#!/bin/sh\nexec java -Xmx256m -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Duser.home=%s -cp '%s/*' %s \"$@\"\n",
			dir, nodes.Installed(tool[0]), tool[1])
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	return strings.Join([]string{dir, nodes.Installed("venv", "bin"), os.Getenv("PATH")}, string(filepath.ListSeparator))
}

// TestTheManualNamesCommandsThatExist asks trine for the help of each command that a page names, with its
// flags: an unknown one is an error.
func TestTheManualNamesCommandsThatExist(t *testing.T) {
	testtier.Slow(t)
	seen := map[string]bool{}
	for _, page := range pages(t) {
		b, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		text := strings.ReplaceAll(string(b), "\\\n", " ")
		for _, m := range commands.FindAllStringSubmatch(text, -1) {
			line := strings.TrimSpace(m[1])
			if seen[line] {
				continue
			}
			seen[line] = true
			if err := exists(strings.Fields(strings.NewReplacer("'", "", `"`, "", "…", "", "$n", "1").Replace(line))); err != nil {
				t.Errorf("%s: trine %s: %v", page, line, err)
			}
		}
	}
	if len(seen) < 50 {
		t.Errorf("only %d commands found: is the pattern right?", len(seen))
	}
}

var usage = regexp.MustCompile(`(?m)^Usage:\n +trine ?(.*)`)

// exists fails unless trine knows a command and its flags.
func exists(args []string) error {
	last := args[len(args)-1]
	withoutValue := strings.HasPrefix(last, "--") && !strings.Contains(last, "=")
	if withoutValue {
		args = args[:len(args)-1]
	}
	out, err := nodes.Trine(append(args, "--help")...)
	if err != nil {
		return err
	}
	if withoutValue && !strings.Contains(out, last) {
		return fmt.Errorf("there is no %s", last)
	}
	m := usage.FindStringSubmatch(out)
	if m == nil {
		return fmt.Errorf("no usage in %q", out)
	}
	if strings.HasSuffix(m[1], "[command]") { // a group of commands: the next word is none of them
		named := strings.Fields(strings.TrimSuffix(m[1], "[command]"))
		if len(args) > len(named) && !strings.HasPrefix(args[len(named)], "-") {
			return fmt.Errorf("there is no %q", args[len(named)])
		}
	}
	return nil
}
