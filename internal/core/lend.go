package core

// ConsumerID names a consumer for as long as the node's run lasts. The front end
// draws it: unique among its node's consumers.
type ConsumerID uint64

// Consumer names a consumer in the cluster.
type Consumer struct {
	Incarnation Incarnation
	ID          ConsumerID
}

// Attach asks a queue to lend messages to a consumer.
type Attach struct {
	Stream    StreamID
	Consumer  ConsumerID
	Tag       string // shown by Inspect
	Bytes     int64  // credit in bytes; one message always fits; 0: 1 MiB
	Messages  int32  // credit: how many may be lent; -1: any number
	Priority  int32  // higher first, while it has credit
	Renew     bool   // a settlement gives its message's credit back; bytes come back with Credit alone
	Settled   bool   // its node accepts each message for it as soon as it gets there
	Exclusive bool   // Locked where another consumer is attached, and for later ones
	Aside     bool   // takes single messages with Credit: no rule and no count of consumers sees it

	// WatchActive asks for calls to ActiveHolder.Activated. The consumer's Holder must implement that interface.
	WatchActive bool
	// Paused attaches the consumer as if Credit.Pause had been sent.
	Paused bool
}

// Lend is one message in a consumer's hands.
type Lend struct {
	Consumer ConsumerID
	Offset   Offset
	Returned int32  // failed deliveries so far; QueueSettings.DeliveryLimit applies to this count
	Requeued int32  // earlier deliveries that ended with Requeue; 0 without QueueOptions.TrackReturns
	Again    bool   // it may have been lent before: "redelivered"
	Try      uint32 // the attachment it was lent to: the nodes' own, not for front ends
	Record   Record

	Annotations []byte // from the latest Modification, or nil; must not be modified
}

// Acquired returns the number of earlier deliveries that a consumer gave back, whether they failed or not.
func (l *Lend) Acquired() int32 { return l.Returned + l.Requeued }

// Holder is told what one consumer gets, in order, by the node's loop; it must
// not block.
type Holder interface {
	Lent(lends []Lend)
	// Drained answers a Credit with Drain: nothing further comes until new credit.
	// Ready counts the messages that remain.
	Drained(c ConsumerID, ready int64)
	// Ended says that the attachment is over although nobody detached it: the queue
	// was removed, or another took it. What was lent has gone back.
	Ended(c ConsumerID, err error)
}

// ActiveHolder is a Holder that can use Attach.WatchActive.
type ActiveHolder interface {
	Holder
	// Activated reports whether the consumer may receive messages under QueueSettings.SingleActive. Without that
	// setting, every consumer is active. It is called once after the attachment, and then for each change, in order
	// with Lent.
	Activated(c ConsumerID, active bool)
}

// Credit gives a consumer more to be lent.
type Credit struct {
	Stream   StreamID
	Consumer ConsumerID
	Messages int32 // added; may be negative
	Bytes    int64 // added, up to what the attachment had or 1 MiB
	Drain    bool  // lend what can be lent now, take back the rest of the credit, say Drained
	Stop     bool  // it is a consumer no longer, but keeps what it holds until it settles or detaches

	// Surplus is the part of Bytes that only refills the window, and does not stand for delivered messages. It frees no
	// memory, because further messages may be in transit.
	Surplus int64

	// Pause stops deliveries until Resume, for example after a consumer has timed out. The consumer keeps its credit
	// and its messages, but another one replaces it as the single active consumer. Deliveries that are in flight
	// still arrive.
	Pause, Resume bool
}

// Outcome is what became of a lent message.
type Outcome uint8

// The outcomes.
const (
	Accept  Outcome = 1 + iota // done with: it is gone
	Return                     // give it to anyone again, in its old place; counted
	Release                    // the same, not counted
	Reject                     // given up: forwarded where the queue forwards, else gone

	// Requeue returns a message whose delivery did not fail. It increments Lend.Requeued, and does not count toward
	// the delivery limit. Without QueueOptions.TrackReturns, it is the same as Release.
	Requeue
	// RejectFailed is Reject for a delivery that failed, so it increments Forward.Count. Without
	// QueueOptions.TrackReturns, it is the same as Reject.
	RejectFailed
	// Unsent is Release for a message that never reached the client, so it is not marked as redelivered.
	Unsent
)

// Final reports whether a message with this outcome is never delivered again.
func (o Outcome) Final() bool { return o == Accept || o == Reject || o == RejectFailed }

// Verdict settles the lent messages among the offsets From to To, both included.
type Verdict struct {
	From, To Offset
	Outcome  Outcome
	Modify   *Modification // nil for none; has no effect with Accept, or without QueueOptions.TrackReturns
}

// AnnotationsMax limits the size of a message's annotations in bytes. A front end must refuse larger ones.
const AnnotationsMax = 16 << 10

// QueueAnnotationsMax limits the annotations of all messages in a queue, which are kept in memory and in checkpoints.
// At the limit, a message keeps its previous annotations.
const QueueAnnotationsMax = 8 << 20

// TrackedMessage is what a queue with QueueOptions.TrackReturns remembers about a returned message.
type TrackedMessage struct {
	Offset      Offset
	Order       int64 // increases with each return
	Requeued    int32 // as in Lend
	NotBefore   Stamp // 0 for no delay
	Annotations []byte
}

// Modification changes each message of a Verdict. It is immutable once it has been passed to the core.
type Modification struct {
	// Annotations, unless empty, replace those of the message. They are opaque to the core, so a front end that wants
	// to add to them merges them with Lend.Annotations first.
	Annotations []byte
	// NotBefore, unless 0, is the time of the next delivery after Return or Requeue. It overrides QueueOptions.Retry.
	NotBefore Stamp
}

// Settle settles what a consumer holds. Messages that it does not hold, or no
// longer holds, are passed over.
type Settle struct {
	Stream   StreamID
	Consumer ConsumerID
	Verdicts []Verdict
	To       Settler // told when the settlement holds; nil: nobody
	Token    uint64
}

// Settler is told outcomes of settlements by the node's loop; it must not block.
type Settler interface {
	Settled(token uint64, err error)
}

// QueueInfo is what a queue says of itself.
type QueueInfo struct {
	Ready     int64
	Lent      int64
	Bytes     int64 // of ready and delayed messages
	Delayed   int64 // returned messages that wait for their retry; not included in Ready
	Consumers []ConsumerInfo

	// Forwarding counts the messages that wait to be forwarded, such as dead letters whose target is full, and those
	// that were set aside. They are not included in Ready, and ForwardingBytes is not included in Bytes.
	Forwarding, ForwardingBytes int64
	// DeadLettering reports that messages are being forwarded, even if Forwarding does not count them yet.
	DeadLettering bool
}

// Messages returns the number of messages that are ready, unacknowledged, delayed or waiting to be forwarded.
func (i *QueueInfo) Messages() int64 { return i.Ready + i.Lent + i.Delayed + i.Forwarding }

// ConsumerInfo is one attachment.
type ConsumerInfo struct {
	Consumer
	Node     NodeID
	Tag      string
	Active   bool
	Credit   int32
	Lent     int64
	Settled  bool
	Priority int32
}
