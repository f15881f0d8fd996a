//go:build full

package clients

import (
	"os"
	"path/filepath"
	"testing"
)

// TestRocketmqsReleases4And5ReadWhatEachOtherWrote compares what they see of each other's messages with what they see
// of them in RocketMQ 5.3.3.
func TestRocketmqsReleases4And5ReadWhatEachOtherWrote(t *testing.T) {
	c := rocket()
	for topic, kind := range map[string]string{"normal": "NORMAL", "fifo": "FIFO", "delay": "DELAY", "transaction": "TRANSACTION"} {
		c.RocketTyped(t, topic+"-both", kind, 1, 1, 2, 3)
	}
	out := program(t, "", "java", "-Xmx256m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Duser.home="+t.TempDir(),
		"-Drocketmq.client.logLevel=ERROR",
		"-cp", installed("java/rocketmq-5/lib", "*")+":"+installed("java/rocketmq-4/lib", "*"),
		filepath.Join("java", "RocketBoth.java"), hosts[0]+":9876", hosts[1]+":8081", "both")
	want, err := os.ReadFile("testdata/rocket-both.txt")
	if err != nil {
		t.Fatal(err)
	}
	if out != string(want) {
		t.Errorf("they see\n%s\ninstead of\n%s", out, want)
	}
}
