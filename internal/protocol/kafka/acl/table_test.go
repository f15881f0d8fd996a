package acl_test

import (
	"log/slog"
	"os"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/front/fronttest"
	"trine/internal/protocol/kafka"
	"trine/internal/protocol/kafka/acl"
)

// TestMain makes the tests use the real table of requests, so that they also find a row with the wrong check.
func TestMain(m *testing.M) {
	node := fronttest.New()
	server := kafka.New(node, kafka.Config{Now: node.Now, Log: slog.New(slog.DiscardHandler)}).Server()
	acl.Served = func(key kmsg.Key) (acl.Check[kmsg.Request], bool) {
		if api := server.API(key); api != nil {
			return api.Check, true
		}
		return nil, false
	}
	os.Exit(m.Run())
}
