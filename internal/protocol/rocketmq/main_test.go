package rocketmq_test

import (
	"os"
	"testing"

	"github.com/apache/rocketmq-client-go/v2/rlog"

	testnodes "trine/tests/support/nodes"
)

func TestMain(m *testing.M) {
	rlog.SetLogLevel("fatal")
	os.Exit(testnodes.Main(m.Run)) // not with goleak: the Go client leaves goroutines behind
}
