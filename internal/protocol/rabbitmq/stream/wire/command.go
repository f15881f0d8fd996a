package wire

// OffsetType is the kind of an OffsetSpec.
type OffsetType uint16

// The offset types.
const (
	OffsetNone OffsetType = iota // only in a ConsumerUpdate response: keep the subscription's own
	OffsetFirst
	OffsetLast
	OffsetNext
	OffsetAbsolute
	OffsetTimestamp
)

// OffsetSpec is the position at which a subscription starts.
type OffsetSpec struct {
	Type  OffsetType
	Value uint64 // an offset, or a signed time in milliseconds
}

// Command is a frame from a client. Its key determines which other fields are set.
type Command struct {
	Key         Key
	Version     uint16
	Correlation uint32

	ID         uint8  // of a publisher or subscription
	Name       string // of a stream, super stream, virtual host or SASL mechanism
	Reference  string // of a publisher or stored offset
	Text       string // a routing key, or the reason for closing
	Code       Code
	Credit     uint16
	Offset     OffsetSpec
	Properties Properties
	Streams    []string // also the partitions of a super stream
	Keys       []string // the binding keys of those partitions
	Versions   []VersionRange
	Data       []byte // a SASL response, or the entries of Publish; aliases the frame
	Count      int    // of those entries

	FrameMax, Heartbeat uint32
}

// Decode parses a frame that Cut has returned. It allocates nothing for Publish, Credit and Heartbeat.
func Decode(frame []byte) (Command, error) {
	r := Reader{B: frame}
	c := Command{Key: Key(r.Uint16()), Version: r.Uint16()}
	switch c.Key {
	case Tune | Response: // clients use either key
		c.Key = Tune
	case Publish, Credit, StoreOffset, Tune, Heartbeat:
	default:
		c.Correlation = r.Uint32()
	}
	switch {
	case c.Version != 1 && (c.Key != Publish || c.Version != 2), !c.readMessaging(&r) && !c.readControl(&r):
		return c, Errorf(UnknownFrame, "unknown frame: %s, version %d", c.Key, c.Version)
	case r.Failed || len(r.B) > 0:
		return c, Errorf(UnknownFrame, "malformed %s frame", c.Key)
	}
	return c, nil
}

// readMessaging reads the fields of the commands of publishers and consumers. It returns false for other keys.
func (c *Command) readMessaging(r *Reader) bool {
	switch c.Key {
	case Publish:
		c.ID, c.Count = r.Uint8(), int(r.Uint32())
		c.Data = r.Take(len(r.B))
	case Credit:
		c.ID, c.Credit = r.Uint8(), r.Uint16()
	case DeclarePublisher:
		c.ID, c.Reference, c.Name = r.Uint8(), r.Text(), r.Text()
	case DeletePublisher, Unsubscribe:
		c.ID = r.Uint8()
	case QueryPublisherSequence, QueryOffset:
		c.Reference, c.Name = r.Text(), r.Text()
	case StoreOffset:
		c.Reference, c.Name, c.Offset = r.Text(), r.Text(), OffsetSpec{OffsetAbsolute, r.Uint64()}
	case Subscribe:
		c.ID, c.Name, c.Offset, c.Credit = r.Uint8(), r.Text(), r.offsetSpec(OffsetFirst), r.Uint16()
		c.Properties = r.optionalProperties()
	case ResolveOffsetSpec:
		c.Name, c.Offset, c.Properties = r.Text(), r.offsetSpec(OffsetFirst), r.optionalProperties()
	case ConsumerUpdate | Response:
		if c.Code = Code(r.Uint16()); len(r.B) > 0 {
			c.Offset = r.offsetSpec(OffsetNone)
		}
		r.Take(len(r.B)) // some clients send a value with every offset type
	default:
		return false
	}
	return true
}

// readControl reads the fields of the commands that manage the connection and streams. It returns false for other keys.
func (c *Command) readControl(r *Reader) bool {
	switch c.Key {
	case Heartbeat, SaslHandshake:
	case PeerProperties:
		c.Properties = r.Properties()
	case SaslAuthenticate:
		c.Name, c.Data = r.Text(), r.Bytes()
	case Tune:
		c.FrameMax, c.Heartbeat = r.Uint32(), r.Uint32()
	case Open, Delete, Partitions, StreamStats, DeleteSuperStream:
		c.Name = r.Text()
	case Close:
		c.Code, c.Text = Code(r.Uint16()), r.Text()
	case Close | Response:
		c.Code = Code(r.Uint16())
	case ExchangeCommandVersions:
		c.Versions = make([]VersionRange, r.count(6))
		for i := range c.Versions {
			c.Versions[i] = VersionRange{Key(r.Uint16()), r.Uint16(), r.Uint16()}
		}
	case Create:
		c.Name, c.Properties = r.Text(), r.Properties()
	case CreateSuperStream:
		c.Name, c.Streams, c.Keys, c.Properties = r.Text(), r.Texts(), r.Texts(), r.Properties()
	case Metadata:
		c.Streams = r.Texts()
	case Route:
		c.Text, c.Name = r.Text(), r.Text()
	default:
		return false
	}
	return true
}

func (r *Reader) offsetSpec(lowest OffsetType) OffsetSpec {
	s := OffsetSpec{Type: OffsetType(r.Uint16())}
	switch {
	case s.Type < lowest || s.Type > OffsetTimestamp:
		r.fail()
	case s.Type >= OffsetAbsolute:
		s.Value = r.Uint64()
	}
	return s
}

// optionalProperties reads a map that clients omit if it is empty.
func (r *Reader) optionalProperties() Properties {
	if len(r.B) == 0 {
		return nil
	}
	return r.Properties()
}
