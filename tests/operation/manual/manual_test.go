//go:build full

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
	block = strings.NewReplacer("\nbin/trine ", "\ntrine ", "| bin/trine ", "| trine ").Replace("\n" + block) // the reader has built it with make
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

// TestTheManualsCommandsWork runs the blocks marked sh, page by page, against three new nodes.
func TestTheManualsCommandsWork(t *testing.T) {
	if nodes.Host() != "127.0.0.1" {
		t.Fatal("this test needs a network namespace, because the manual uses 127.0.0.1; run it as root on Linux")
	}
	path := tools(t)
	for _, page := range pages(t) {
		b, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		blocks := runnable.FindAllStringSubmatch(string(b), -1)
		if len(blocks) == 0 {
			continue
		}
		t.Run(strings.TrimPrefix(page, "../../../"), func(t *testing.T) {
			c, err := nodes.DevWithDefaultReplicas(t.TempDir(), 3)
			if err != nil {
				t.Fatal(err)
			}
			defer c.Stop()
			for _, block := range blocks {
				if !paste(t, path, block[1]) {
					t.Log(c.Complaints())
					return
				}
			}
		})
	}
}
