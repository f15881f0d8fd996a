package dispatch

import (
	"trine/internal/core"
	"trine/internal/core/wire"
)

// Op is what a Request asks for. The numbers travel between nodes.
type Op uint8

// The operations.
const (
	Subscribe   Op = 1 + iota // to Names, from Start on
	Unsubscribe               // from Names
	Replace                   // Names are all subscriptions of the client
	Take                      // up to Max messages for Invisible; without any, wait for Wait and answer with none
	Ack                       // Messages of Round
	Extend                    // they come again after Invisible
	Suspend                   // so does the rest of their lite topic, and this delivery does not count
	Return                    // as Extend, but no consumer got them
	Forget                    // all cursors of Group
	Describe                  // see Report
	Room                      // OverQuota if the indexes on the leader's node are full; that node answers, not the machine
)

// Client is a consumer. Without an ID it stands for all consumers of a group that reads every lite topic.
type Client struct{ Group, ID string }

// Rules are a consumer group's settings.
type Rules struct {
	Wildcard           bool // it reads every lite topic
	Exclusive          bool // a lite topic's new subscriber evicts the last one
	ResetOnEviction    bool // and starts from the beginning
	ResetOnUnsubscribe bool
	Quota              int // subscriptions of a client
}

// Start says where a subscription begins.
type Start uint8

// The starts. Position, Back and Time take Request.At.
const (
	Last     Start = iota // where the group is
	Position              // within the lite topic
	Back                  // so many messages before where the group is
	Time                  // the first message that was stored then or later
	End                   // behind Request.Ends
)

// Request is a question to the machine.
type Request struct {
	Op Op
	Client
	Rules
	Names     []string
	Start     Start
	At        int64
	Ends      []Place // of the queues: with a Start, the machine answers Again until it has scanned that far
	Max       int
	Invisible core.Stamp
	Wait      core.Time
	Attempt   string
	Repeat    bool // the answer to this Attempt may have been lost: its messages are delivered again
	Round     int64
	Messages  []Message
	Queues    string // Describe counts lite topics whose queue's name begins like this
}

// Place is an offset in a queue of the parent topic.
type Place struct {
	Queue  string
	Offset core.Offset
}

// Message is one message of a lite topic. To settle it, Topic and Position suffice.
type Message struct {
	Topic    string
	Position int64
	Place
	Deliveries int32 // with this one
}

// Code is the outcome of a request.
type Code uint8

// The outcomes.
const (
	OK        Code = iota
	Again          // ask again soon
	OverQuota      // too many subscriptions, or no Room
	Expired        // the message was delivered again since
	Unknown        // this release does not know the Op
)

// Answer answers a Request.
type Answer struct {
	Code     Code
	Round    int64 // names this delivery
	Messages []Message
	Evicted  []string // lite topics that another client has taken over
	Report   *Report
}

// Fields describes a request to core/wire.
func (q *Request) Fields(c *wire.Coder) {
	wire.Uint(c, 1, &q.Op)
	c.Text(2, &q.Group)
	c.Text(3, &q.ID)
	c.Flag(4, &q.Wildcard)
	c.Flag(5, &q.Exclusive)
	c.Flag(6, &q.ResetOnEviction)
	c.Flag(7, &q.ResetOnUnsubscribe)
	wire.Int(c, 8, &q.Quota)
	c.Texts(9, &q.Names)
	wire.Uint(c, 10, &q.Start)
	wire.Int(c, 11, &q.At)
	wire.List(c, 12, &q.Ends, (*Place).fields)
	wire.Int(c, 13, &q.Max)
	wire.Int(c, 14, &q.Invisible)
	wire.Int(c, 15, &q.Wait)
	c.Text(16, &q.Attempt)
	wire.Int(c, 17, &q.Round)
	wire.List(c, 18, &q.Messages, (*Message).fields)
	c.Text(19, &q.Queues)
	c.Flag(20, &q.Repeat)
}

func (p *Place) fields(c *wire.Coder) {
	c.Text(1, &p.Queue)
	wire.Int(c, 2, &p.Offset)
}

func (m *Message) fields(c *wire.Coder) {
	c.Text(1, &m.Topic)
	wire.Int(c, 2, &m.Position)
	c.Text(3, &m.Queue)
	wire.Int(c, 4, &m.Offset)
	wire.Int(c, 5, &m.Deliveries)
}

// Fields describes an answer to core/wire.
func (a *Answer) Fields(c *wire.Coder) {
	wire.Uint(c, 1, &a.Code)
	wire.Int(c, 2, &a.Round)
	wire.List(c, 3, &a.Messages, (*Message).fields)
	c.Texts(4, &a.Evicted)
	wire.Value(c, 5, &a.Report, (*Report).fields)
}
