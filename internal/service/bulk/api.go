package bulk

import (
	"trine/internal/core"
	"trine/internal/front/interop"
)

// The kinds of Target.
const (
	Queue    = "queue"
	Stream   = "stream" // a stream queue
	Topic    = "topic"
	Exchange = "exchange"
)

// Target is the queue, topic or exchange that a request refers to.
type Target struct {
	Protocol   interop.Protocol `json:"protocol"`
	Kind       string           `json:"kind"`
	VHost      string           `json:"vhost,omitempty"`
	Name       string           `json:"name"`
	Partitions int              `json:"partitions"`
	BytesMax   int              `json:"bytes_max"` // the size limit of a produce request

	Streams  []*core.Stream `json:"-"` // by partition number
	Internal bool           `json:"-"`
	Sticky   int            `json:"-"` // selects the partition for produced messages without a key; not negative

	// HeaderTypes asks for Attributes.HeaderTypes. It is optional because trine produce before 0.9.0 rejects the field.
	HeaderTypes bool `json:"-"`
}

// Produced is the response to a produce request. Messages are identified by their index in the batch.
// Those that are in neither list were acknowledged.
type Produced struct {
	NotStored []int  `json:"not_stored,omitempty"`
	Unknown   []int  `json:"unknown,omitempty"` // not acknowledged, but possibly stored
	Error     string `json:"error,omitempty"`   // the first failure
	Failed    int    `json:"failed"`            // the message that Error refers to
	Retry     bool   `json:"retry,omitempty"`   // the failures are temporary
}

// Position is a place in a partition. Exactly one field is set, or none for the first message.
type Position struct {
	Offset  *core.Offset `json:"offset,omitempty"`
	FromEnd *core.Offset `json:"from_end,omitempty"` // the number of offsets before the end
	Time    *core.Stamp  `json:"time,omitempty"`     // the first message at or after this time
}

// Seek is the request for the cursors at which to start reading.
type Seek struct {
	Partitions  []int     `json:"partitions,omitempty"` // all, if empty
	From        Position  `json:"from" doc:"a position, which has offset, from_end or time"`
	Until       *Position `json:"until,omitempty" doc:"likewise"`
	Group       string    `json:"group,omitempty"` // its committed offsets override From
	Uncommitted bool      `json:"uncommitted,omitempty"`
	Partial     bool      `json:"partial,omitempty" doc:"return an error in the cursor of an unavailable partition, instead of failing"`
}

// Cursor is a reader's position in one partition. It is valid on every node.
type Cursor struct {
	Partition int           `json:"partition"`
	Stream    core.StreamID `json:"stream_id"`
	Offset    core.Offset   `json:"offset"` // of the next message
	End       core.Offset   `json:"end"`    // reading stops before this offset

	// The remaining fields are set in responses.
	Stable core.Offset `json:"stable"`          // below LogEnd while a transaction is open
	LogEnd core.Offset `json:"log_end"`         // the partition's end offset
	Moved  core.Offset `json:"moved,omitempty"` // how far Offset was moved because it was out of range
	Error  string      `json:"error,omitempty"` // why the partition is currently unreadable
}

// Fetch is the request for the messages after some cursors.
type Fetch struct {
	Cursors     []Cursor `json:"cursors"`
	Max         int      `json:"max"`                  // messages
	Wait        bool     `json:"wait,omitempty"`       // wait for up to a second for new messages
	Attributes  bool     `json:"attributes,omitempty"` // include headers and properties
	Uncommitted bool     `json:"uncommitted,omitempty"`
	Group       string   `json:"group,omitempty"` // fail if this group may no longer consume
}

// Fetched is the frame header of the response to a Fetch.
type Fetched struct {
	Cursors    []Cursor `json:"cursors"`    // the first of the request's cursors, as many as were read
	Partitions int      `json:"partitions"` // of the whole topic
}

// Commit is the request to store the offsets of a consumer group.
type Commit struct {
	Group   string   `json:"group"`
	Cursors []Cursor `json:"cursors"`
}

// Step is one line in the request body of a subscription. The node responds to each with a frame.
type Step struct {
	Ack     int  `json:"ack,omitempty"`     // acknowledge this many of the oldest unacknowledged messages
	Receive bool `json:"receive,omitempty"` // then wait briefly for more messages
}

// Delivered is the frame header of the response to a Step.
type Delivered struct {
	Max   int    `json:"max"`             // the number of messages after which the subscription delivers no more
	Ready int    `json:"ready"`           // the queue's ready messages; up to date only if the batch is empty
	Error string `json:"error,omitempty"` // the subscription has ended
	Retry bool   `json:"retry,omitempty"` // a new subscription may succeed
}
