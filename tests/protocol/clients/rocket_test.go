//go:build full

package clients

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"trine/tests/support/nodes"
)

// rocketSteps are those of java/RocketClient.java.
var rocketSteps = []string{"normal", "batch", "ordered", "delayed", "transaction", "tags", "sql", "balance", "goes-on",
	"broadcast", "request-reply", "retry-to-dead-letter", "ordered-retry", "query", "trace", "namespace", "unit",
	"order-conf", "lite-pull", "assigned-pull", "create-topic", "refused"}

// TestRocketmqsJavaClient uses the brokers in every way that the Java client offers, in the versions that people have.
// What version 4 uses was made before, and is led by nodes that its clients are not sent to.
func TestRocketmqsJavaClient(t *testing.T) {
	rocketModes(t)
	steps := slices.DeleteFunc(slices.Clone(rocketSteps), missesTieredHistory)
	for _, v := range []struct{ name, run, lib string }{{"4.9", "v4", "java/rocketmq-4/lib"}, {"5.5", "v5", "java/lib"}} {
		t.Run(v.name, func(t *testing.T) {
			t.Parallel()
			if v.run == "v4" {
				ledElsewhere(t, v.run)
			}
			command := append([]string{"java", "-Xmx256m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC",
				"-Duser.home=" + t.TempDir(), "-Drocketmq.client.logLevel=ERROR", "-cp", installed(v.lib, "*"),
				filepath.Join("java", "RocketClient.java"), strings.ReplaceAll(addresses("9876", 0), ",", ";"), v.run},
				steps...)
			out, err := outside("", command...)
			for _, step := range steps {
				t.Run(step, func(t *testing.T) {
					ended(t, out, step, err)
				})
			}
			if err != nil && !t.Failed() {
				t.Error(err)
			}
		})
	}
}

// rocketModes keeps each node's queues in another way, so that every topic has queues of each.
var rocketModes = func() func(t *testing.T) {
	var once sync.Once
	return func(t *testing.T) {
		t.Helper()
		once.Do(func() {
			c := rocket()
			c.SetBroker(t, 2, "brokerRole=SYNC_MASTER")
			c.SetBroker(t, 3, "enableDLegerCommitLog=true")
		})
	}
}()

// ledElsewhere makes the topics of a run, and has another node lead the queues of broker-3.
func ledElsewhere(t *testing.T, run string) {
	t.Helper()
	c := rocket()
	for _, step := range rocketSteps {
		c.RocketTopic(t, step+"-"+run, 1, 1, 2, 3)
	}
	c.Until(t, 1, func(s *nodes.Status) (missing error) {
		n := 0
		for _, st := range s.Streams {
			if !strings.HasSuffix(st.Name, "-"+run+"/broker-3/0") {
				continue
			}
			n++
			if st.Leader == 3 || st.Leader == 0 {
				missing = errors.Join(missing, fmt.Errorf("%s is led by node %d", st.Name, st.Leader))
				other := 1 + n%2
				missing = errors.Join(missing, c.Move(st.Name, slices.Concat([]int{other}, []int{3, 3 - other})...))
			}
		}
		if n < len(rocketSteps) {
			return fmt.Errorf("%d topics", n)
		}
		return missing
	})
}
