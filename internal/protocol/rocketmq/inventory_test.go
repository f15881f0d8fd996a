package rocketmq_test

import (
	"strconv"
	"strings"
	"testing"

	"trine/internal/protocol/rocketmq/wire"
	"trine/tests/support/inventory"
	. "trine/tests/support/rocketmqtest"
)

func TestEveryRequestOfRocketMQIsServedOrListedAsUnsupported(t *testing.T) {
	const release533 = 479
	if wire.ProtocolVersion != release533 {
		t.Error("the announced release has changed; update the inventories in testdata, admin/testdata and proxy/testdata")
	}
	s := Guarded(t, nil)
	r := s.Dial(t)
	inventory.Check(t, "testdata/requests.txt", func(entry string) bool {
		code, err := strconv.Atoi(strings.Fields(entry)[0])
		if err != nil {
			t.Fatal(err)
		}
		response := r.Ask(code, Signed("rocketmq", "12345678", Fields{}, "{}"), "{}")
		return response.Code != wire.NotSupported
	})
}
