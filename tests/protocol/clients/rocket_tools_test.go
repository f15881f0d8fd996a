//go:build full

package clients

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"trine/tests/support/nodes"
)

// rocketTools is mqadmin of RocketMQ 5.3.3. What it says of a new cluster of three real brokers was recorded by
// java -cp 'LIBRARIES/*' java/RocketTools.java NAMESERVER testdata HOST HOST HOST <SCRIPT
var rocketTools = tools{"testdata/rocket-tools.script", "testdata/rocket-tools.txt", "testdata/rocket-tools.other", []replacement{
	{regexp.MustCompile(`^\s*(at |\.\.\. \d+ more|See http|For more information).*`), ``},
	{regexp.MustCompile(`/?\b127\.\d+\.\d+\.\d+(:\d+)?`), `HOST`},
	{regexp.MustCompile(`\b\d+\.\d{5,}\b`), `N`}, // a rate, whose digits may look like a time
	{regexp.MustCompile(`\b(1[789]\d{11}|20\d{12,15}|\d{4}-\d\d-\d\d \d\d:\d\d:\d\d(,\d+)?)\b`), `TIME`},
	{regexp.MustCompile(`\b[0-9A-F]{32}\b`), `ID`},
	{regexp.MustCompile(`\S*/rocket-tools\d+`), `DIR`},
	{regexp.MustCompile(`(@|\$\$Lambda[$/])[0-9a-f]+\S*$`), ``},
	{regexp.MustCompile(`(?i)((commitlog|physic) ?offset[:=] *|spentTimeMills=|MaxOffset\t|"counter":|rt=|broker-\d +\d +true +)\d+`), `${1}N`},
	{regexp.MustCompile(`(write perm of .* OK, )[1-9]\d*`), `${1}N`}, // topics
	{regexp.MustCompile(`^(\w+ *: |.*"messageAverageSize":").*(\d|\bN\b).*`), `${1}N`},
	{regexp.MustCompile(`(ProcessQueueInfo .commitOffset=-?\d+).*`), `$1`},
	{regexp.MustCompile(`\b\d+\.\d+\b`), `N`},                          // rates, shares and hours
	{regexp.MustCompile(`^(tools +tools\S* +)\d+( +N +N)`), `${1}N$2`}, // what is consumed is noted every 5 s
	{regexp.MustCompile(`,$`), ``},
}}

// scratch gives a directory for a program that writes where it stands, with what it reads there.
func scratch(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	for _, name := range []string{"java", "testdata"} {
		there, err := filepath.Abs(name)
		if err == nil {
			err = os.Symlink(there, filepath.Join(dir, name))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// TestRocketmqsOwnTools runs a script of mqadmin's commands, which must print what they print of real
// brokers, but for ids, addresses, times and speeds. They see all that there is: so the nodes are their own.
func TestRocketmqsOwnTools(t *testing.T) {
	c, err := nodes.DevAt(beside(1)[0], t.TempDir(), 3)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Stop()
	rocketTools.check(t, append([]string{"env", "--chdir=" + scratch(t), "java", "-Xmx256m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC",
		"-Duser.home=" + t.TempDir(), "-Djava.io.tmpdir=" + t.TempDir(), "-cp", installed("java/rocketmq-tools/lib", "*"), "java/RocketTools.java",
		c.Hosts[0] + ":9876", "testdata"}, c.Hosts...)...)
}
