package faults

import (
	"os"
	"os/exec"
	"strconv"
	"testing"
)

// brokers are three nodes that speak Kafka's protocol: ours or, to compare, others that a
// program named by KAFKA_CLUSTER starts and kills (start -n 3, kill N, start N, clean).
type brokers struct {
	seeds string
	do    func(verb string, node int)
}

func threeBrokers(t *testing.T) brokers {
	t.Helper()
	program := os.Getenv("KAFKA_CLUSTER")
	if program == "" {
		c := dev(t, 3)
		return brokers{c.Addresses("9092", 0), func(verb string, node int) { c.Do(t, verb, node) }}
	}
	run := func(args ...string) {
		if out, err := exec.Command(program, args...).CombinedOutput(); err != nil {
			t.Fatalf("%s %v: %v: %s", program, args, err, out)
		}
	}
	run("start", "-n", "3", "-d", t.TempDir(), "-c", "group.initial.rebalance.delay.ms=0")
	t.Cleanup(func() { run("clean") })
	return brokers{"127.0.0.1:9092,127.0.0.2:9092,127.0.0.3:9092", func(verb string, node int) {
		run(verb, strconv.Itoa(node))
	}}
}
