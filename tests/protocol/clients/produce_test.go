package clients

import (
	"strings"
	"testing"

	"trine/tests/support/nodes"
)

// The other tests of these commands are in tests/operation/messages.
func TestProduceAndConsumeReachPartitionsOnOtherNodes(t *testing.T) {
	out, err := nodes.Shell(`export TRINE_HTTP=` + hosts[0] + ` && "$0" topic create forwarded-lines --partitions 3 &&
		for p in 0 1 2; do echo "line $p" | "$0" produce forwarded-lines -p $p --retry-timeout 20s || exit; done &&
		"$0" consume forwarded-lines`)
	if err != nil || !strings.HasSuffix(out, "line 0\nline 1\nline 2\n") {
		t.Errorf("%v: %s", err, out)
	}
}
