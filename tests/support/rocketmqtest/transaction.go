package rocketmqtest

import (
	"maps"
	"testing"

	"trine/internal/protocol/rocketmq/wire"
)

// The properties of a half message of the group pg, and the heartbeat of a producer in that group.
const (
	HalfProps    = "TRAN_MSG\x01true\x02PGROUP\x01pg\x02"
	ProducerBeat = `{"clientID":"p","producerDataSet":[{"groupName":"pg"}]}`
)

// Rollback is the change for Decide that turns a commit into a rollback.
var Rollback = Fields{"commitOrRollback": wire.SysRollback}

// Transactional returns a simulated broker with the topic t, and a producer of the group pg.
func Transactional(t *testing.T) (*Server, *Client) {
	s := Simulate(t, Options{})
	s.MakeTopic(t, "t", 2)
	r := s.Dial(t)
	r.Beat(ProducerBeat, true)
	return s, r
}

// Prepare sends a half message for the second queue, and returns the fields that commit it.
func (r *Client) Prepare(id, props string) Fields {
	r.T.Helper()
	c := r.Produce("t", 1, HalfProps+"UNIQ_KEY\x01"+id+"\x02"+props, id)
	_, physical, err := wire.ParseMessageID(c.Get("msgId"))
	Equal(r.T, "error of the message ID", err, nil)
	return Fields{"producerGroup": "pg", "tranStateTableOffset": c.Int("queueOffset", -1), "commitLogOffset": physical, "commitOrRollback": wire.SysCommit}
}

// Decide sends EndTransaction with the result of Prepare and some changes, and checks the response code.
func (r *Client) Decide(half, changes Fields, want int) {
	r.T.Helper()
	half = maps.Clone(half)
	maps.Copy(half, changes)
	WantCode(r.T, r.Ask(wire.EndTransaction, half, ""), want)
}
