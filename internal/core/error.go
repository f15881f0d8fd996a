package core

import "fmt"

// Kind cuts errors by what is known of the outcome, which is what a retry needs.
type Kind uint8

// The kinds of Error. With Unknown it may have been done, with all others nothing was.
const (
	OK          Kind = iota
	Invalid          // the request can never succeed as sent
	NotExist         // no such stream, document or consumer
	Exist            // it exists already, otherwise than asked
	Conflict         // the expected revision or epoch is not the present one
	NotLeader        // another node leads; Error.Leader may name it
	NoLeader         // nobody leads at present, or nobody may
	Fenced           // the sender's epoch or session is over
	Refused          // too few copies are in sync; nothing was appended
	OutOfRange       // the offset is below the first or above the last
	OutOfOrder       // a producer's sequence has a gap
	Duplicate        // a producer's sequence was seen, too long ago to say where
	Locked           // somebody else has it exclusively
	TooLarge         // a limit on size forbids it
	Full             // the disk or a budget is full
	Denied           // the principal may not
	Shut             // this node is stopping
	Unknown          // it was sent or appended, and may survive or be lost
	Unavailable      // not now, and nothing was done: try again
	NotBegun         // its producer has no transaction open in the stream: see TxnAppend
	NotWritable      // a link has made the stream or the catalog read-only: see Role and ReadOnlyKey
)

// kindTexts are the values of the "kind" field in the HTTP API's errors. They must not change.
var kindTexts = [...]string{"ok", "invalid", "not found", "exists already", "changed meanwhile", "not the leader",
	"no leader", "fenced", "too few copies in sync", "offset out of range", "sequence out of order",
	"duplicate sequence", "locked", "too large", "full", "denied", "shutting down", "outcome unknown", "unavailable", "no transaction is open",
	"read-only"}

func (k Kind) String() string {
	if int(k) < len(kindTexts) {
		return kindTexts[k]
	}
	return fmt.Sprintf("kind %d", uint8(k))
}

// description returns the wording of k in error messages.
func (k Kind) description() string {
	switch k {
	case Exist:
		return "already exists"
	case Conflict:
		return "conflict"
	case Refused:
		return "not enough in-sync replicas"
	}
	return k.String()
}

// Error is the only error that crosses the seam.
type Error struct {
	Op     string // what was tried: "append"
	Name   string // to what: a stream's or document's name
	Kind   Kind
	Detail string // what is known beside the kind
	Leader NodeID // with NotLeader: who leads, if known
	Epoch  Epoch  // with NotLeader and Fenced: the epoch known here
	Err    error  // the cause
}

// LimitReached is the Detail of a Full whose reason is the stream's own limit: the disk
// has room.
const LimitReached = "queue length limit"

// ProducersFull is the Detail of a Full that rejects only producers that the stream does not know yet.
const ProducersFull = "a replica has no memory for another producer; reuse producers or raise --memory-max"

// Error gives `operation "subject": kind: detail: cause`.
func (e *Error) Error() string {
	s := e.Op
	if e.Name != "" {
		s += fmt.Sprintf(" %q", e.Name)
	}
	s += ": " + e.Kind.description()
	if e.Detail != "" {
		s += ": " + e.Detail
	}
	if e.Err != nil {
		s += ": " + e.Err.Error()
	}
	return s
}

// Unwrap gives the cause.
func (e *Error) Unwrap() error { return e.Err }

// OrNil keeps a nil *Error from becoming an error that is not nil.
func (e *Error) OrNil() error {
	if e == nil {
		return nil
	}
	return e
}

// Fail makes an error with a detail.
func Fail(op string, kind Kind, format string, args ...any) *Error {
	return &Error{Op: op, Kind: kind, Detail: fmt.Sprintf(format, args...)}
}

// AsError gives err, or an *Error of kind Unknown around a foreign one; nil for nil.
func AsError(op string, err error) *Error {
	if e, ok := err.(*Error); ok || err == nil {
		return e
	}
	return &Error{Op: op, Kind: Unknown, Err: err}
}

// KindOf gives an error's kind: OK for nil, Unknown for a foreign error.
func KindOf(err error) Kind {
	if err == nil {
		return OK
	}
	for e := err; e != nil; {
		if c, ok := e.(*Error); ok {
			return c.Kind
		}
		u, ok := e.(interface{ Unwrap() error })
		if !ok {
			break
		}
		e = u.Unwrap()
	}
	return Unknown
}

// Assert panics when a rule of the program's own is broken; it never judges input.
func Assert(ok bool, rule string, args ...any) {
	if !ok {
		panic("assertion failed: " + fmt.Sprintf(rule, args...))
	}
}

// RemovedDisk says what is wrong with a data directory that left the cluster with its node.
func RemovedDisk(n NodeID) string {
	return fmt.Sprintf("node %d was removed from this cluster and its data directory can no longer be used; "+
		"to rejoin, start the node with an empty data directory", n)
}
