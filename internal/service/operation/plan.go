package operation

import (
	"fmt"
	"hash/crc32"
	"math"
	"slices"

	"trine/internal/core"
	"trine/internal/util/english"
)

// Plan describes what an operation will do.
type Plan struct {
	Changes      []Change `json:"changes" doc:"empty if the cluster is already in the requested state"`
	Messages     int64    `json:"deleted_messages" doc:"the total of all changes"`
	Replicas     int      `json:"deleted_replicas" doc:"the total of all changes"`
	Warnings     []string `json:"warnings,omitempty"`
	Confirmation string   `json:"confirmation,omitempty" doc:"the value for the parameter confirm"`
}

// Add appends changes, and adds them to the totals.
func (p *Plan) Add(changes ...Change) {
	p.Changes = append(p.Changes, changes...)
	for i := range changes {
		p.Messages += changes[i].Messages
		p.Replicas += changes[i].Replicas
	}
}

// Destroys reports whether one of the changes does.
func (p *Plan) Destroys() bool {
	return slices.ContainsFunc(p.Changes, func(c Change) bool { return c.Destroys() })
}

// confirmation is what a user has agreed to. It guards against accidents, so it need not be hard to forge.
type confirmation struct {
	subject                              uint32 // identifies the first change
	messages, replicas, objects, widened int64
}

const (
	confirmationFormat = "%x-%d-%d-%d-%d"
	// anyNumber is the number of messages if they could not be counted.
	anyNumber = math.MaxInt64 / 2
	// messageSlack lets a user confirm a change to a short queue that is in use.
	messageSlack = 10
)

func confirmationOf(p *Plan) confirmation {
	c := confirmation{replicas: int64(p.Replicas)}
	for i := range p.Changes {
		change := &p.Changes[i]
		if i == 0 {
			c.subject = crc32.ChecksumIEEE(fmt.Append(nil, change.Action, change.VHost, change.Object()))
		}
		c.messages = min(c.messages+change.Messages+change.Skipped, anyNumber)
		if change.Uncounted {
			c.messages = anyNumber
		}
		if change.Action == Delete {
			c.objects++
		}
		c.widened += int64(len(change.Widens))
	}
	return c
}

func (c confirmation) String() string {
	return fmt.Sprintf(confirmationFormat, c.subject, c.messages, c.replicas, c.objects, c.widened)
}

// ConfirmOp is the Op in the errors of Plan.Check.
const ConfirmOp = "confirm plan"

// Check returns an error unless the Confirmation of an earlier plan covers this one. It does if both begin with the same
// change, and this one widens no more access and destroys at most half as much again.
func (p *Plan) Check(confirmed string) error {
	var then confirmation
	_, err := fmt.Sscanf(confirmed, confirmationFormat, &then.subject, &then.messages, &then.replicas, &then.objects, &then.widened)
	if err != nil || then.String() != confirmed {
		return core.Fail(ConfirmOp, core.Invalid, "%q is not the confirmation of a plan", confirmed)
	}
	now := confirmationOf(p)
	exceeds := func(now, then int64) bool { return now-then > then/2 }
	var reason string
	switch {
	case len(p.Changes) == 0:
		return nil
	case now.subject != then.subject:
		reason = "the request would now make other changes"
	case now.messages == anyNumber && then.messages != anyNumber:
		reason = "the messages that the request would delete cannot be counted now"
	case exceeds(now.messages, then.messages) && (then.messages == 0 || now.messages-then.messages > messageSlack):
		reason = increase("delete or skip", "message", now.messages, then.messages)
	case exceeds(now.replicas, then.replicas):
		reason = increase("delete", "replica", now.replicas, then.replicas)
	case exceeds(now.objects, then.objects):
		reason = increase("delete", "object", now.objects, then.objects)
	case now.widened > then.widened:
		reason = "the request would now grant more access"
	default:
		return nil
	}
	return core.Fail(ConfirmOp, core.Conflict, "%s; nothing was changed, so review the new plan", reason)
}

func increase(verb, noun string, now, then int64) string {
	return fmt.Sprintf("the request would now %s %s %s instead of %s", verb, english.Number(now),
		english.Plural(now, noun, noun+"s"), english.Number(then))
}
