package peerwire

import (
	"trine/internal/core"
	"trine/internal/core/wire"
)

// appendAdded appends the fields of a message that were added since version 6, where one is set.
func appendAdded(dst []byte, m core.Message) []byte {
	if b, ok := m.(*core.Beat); ok {
		return wire.Append(dst, func(c *wire.Coder) { beatFields(b, c) })
	}
	if a, ok := m.(*core.BeatAnswer); ok && (a.Duration != 0 || a.Applied != 0 || a.Query) {
		return wire.Append(dst, added(m))
	}
	if l, ok := m.(*core.Lends); ok && (l.Starved || len(l.Active) > 0 || len(l.Drained) > 0 || len(trackedLendsOf(l)) > 0) {
		return wire.Append(dst, added(m))
	}
	switch m.(type) {
	case *core.Fill, *core.Filled:
		return wire.Append(dst, added(m))
	}
	switch b := bodyOf(m).(type) {
	case *core.Enter:
		if b.Tried == 0 && b.Copied == nil && !b.Flush {
			return dst
		}
	case *core.Trim:
		if !b.Copied {
			return dst
		}
	case *core.SurveyAsk:
		if !b.Cleaned && !b.Usage {
			return dst
		}
	case *core.Survey:
		if b.Cleaned == 0 && b.LocalStart == 0 && b.Usage == nil {
			return dst
		}
	case *core.ReadDone:
		if len(remotePartsOf(b)) == 0 {
			return dst
		}
	case *core.Found:
		if b.Remote == nil && b.Gap == (core.OffsetGap{}) {
			return dst
		}
	case *core.Question, *core.Answered, *core.Adoption, *core.TrackRequest, *core.Tracking:
	default:
		if !hasQueueFields(b) {
			return dst
		}
	}
	return wire.Append(dst, added(m))
}

// added walks over those fields, by their numbers. Bodies that came later have no others.
func added(m core.Message) func(*wire.Coder) {
	return func(c *wire.Coder) {
		if b, ok := m.(*core.Beat); ok {
			beatFields(b, c)
		}
		if a, ok := m.(*core.BeatAnswer); ok {
			wire.Int(c, 1, &a.Duration)
			wire.Int(c, 2, &a.Applied)
			c.Flag(3, &a.Query)
		}
		if l, ok := m.(*core.Lends); ok {
			lendsFields(l, c)
		}
		catchUpFields(m, c)
		switch b := bodyOf(m).(type) {
		case *core.Enter:
			wire.Int(c, 1, &b.Tried)
			wire.Value(c, 2, &b.Copied, copiedFields)
			c.Flag(3, &b.Flush)
		case *core.Trim:
			c.Flag(1, &b.Copied)
		case *core.Adoption:
			adoptionFields(b, c)
		case *core.TrackRequest:
			trackRequestFields(b, c)
		case *core.Tracking:
			b.Fields(c)
		case *core.SurveyAsk:
			c.Flag(1, &b.Cleaned)
			c.Flag(2, &b.Usage)
		case *core.Survey:
			wire.Int(c, 1, &b.Cleaned)
			wire.Int(c, 2, &b.LocalStart)
			wire.Value(c, 3, &b.Usage, (*core.DiskUsage).Fields)
		case *core.ReadDone:
			readDoneFields(b, c)
		case *core.Found:
			wire.Value(c, 1, &b.Remote, (*core.Remote).Fields)
			wire.Int(c, 2, &b.Gap.From)
			wire.Int(c, 3, &b.Gap.To)
		case *core.Question:
			wire.Uint(c, 2, &b.Stream)
			wire.Int(c, 3, &b.WaitMax)
			c.Bytes(4, &b.Body)
		case *core.Answered:
			c.Bytes(2, &b.Body)
		default:
			queueFields(b, c)
		}
	}
}

func catchUpFields(m core.Message, c *wire.Coder) {
	switch m := m.(type) {
	case *core.Fill:
		wire.Int(c, 1, &m.Through)
		wire.Int(c, 2, &m.Window)
	case *core.Filled:
		wire.Uint(c, 1, &m.Piece)
		c.Flag(2, &m.Partial)
		wire.Int(c, 3, &m.Start)
	}
}

// remotePart is the core.Remote of one part of a core.ReadDone.
type remotePart struct {
	part   uint32
	remote *core.Remote
}

func remotePartsOf(r *core.ReadDone) (parts []remotePart) {
	for i := range r.Parts {
		if remote := r.Parts[i].Remote; remote != nil {
			parts = append(parts, remotePart{uint32(i), remote})
		}
	}
	return parts
}

func readDoneFields(r *core.ReadDone, c *wire.Coder) {
	parts := remotePartsOf(r)
	wire.List(c, 1, &parts, func(p *remotePart, c *wire.Coder) {
		wire.Uint(c, 1, &p.part)
		wire.Value(c, 2, &p.remote, (*core.Remote).Fields)
	})
	for _, p := range parts {
		if c.Reading() && int(p.part) < len(r.Parts) {
			r.Parts[p.part].Remote = p.remote
		}
	}
}

func copiedFields(p *core.Copied, c *wire.Coder) {
	wire.Int(c, 1, &p.RoleRevision)
	wire.Int(c, 2, &p.SourceEpoch)
}

func adoptionFields(a *core.Adoption, c *wire.Coder) {
	wire.Uint(c, 2, &a.Stream)
	wire.Int(c, 3, &a.RoleRevision)
	wire.Int(c, 4, &a.State.Known)
	wire.Int(c, 5, &a.State.Delivered)
	wire.List(c, 6, &a.State.Unsettled, (*core.OffsetRange).Fields)
	wire.List(c, 7, &a.State.Returned, (*core.CountedRange).Fields)
	wire.List(c, 8, &a.State.GivenUp, (*core.CountedRange).Fields)
	wire.List(c, 9, &a.State.Tracked, (*core.TrackedMessage).Fields)
	wire.List(c, 10, &a.State.Progress, (*core.ForwardProgress).Fields)
	c.Flag(11, &a.Restore)
	wire.List(c, 12, &a.State.TTLRules, (*core.TTLRule).Fields)
}

func trackRequestFields(r *core.TrackRequest, c *wire.Coder) {
	r.Update.Fields(c) // 2 and 3
	wire.Uint(c, 10, &r.Stream)
	wire.Int(c, 11, &r.RoleRevision)
	c.Text(12, &r.Name)
	c.Flag(13, &r.All)
	c.Flag(14, &r.Acknowledges)
	c.Flag(15, &r.Flush)
}

// bodyOf returns what a message carries, nil where that is nothing.
func bodyOf(m core.Message) core.Body {
	switch m := m.(type) {
	case *core.Request:
		return m.Body
	case *core.Response:
		return m.Body
	}
	return nil
}
