package proxy

import (
	"testing"

	"trine/internal/protocol/rocketmq/proxy/v2"
)

func TestSendAvoidsQueuesThatWereJustRemoved(t *testing.T) {
	s := serve(t, Options{})
	c := s.dial("client")
	for _, queues := range []int{8, 1} {
		s.makeTopic("orders", "NORMAL", queues)
		sent := c.send(message("orders", "id", "body"))
		s.is("send", sent[0].Status, nil, v2.Code_OK)
	}
}
