package interop

import "trine/internal/core"

// Headers that every protocol's clients may write and are shown.
const (
	KeyHeader       = "x-trine-key"       // the record's key, where a protocol has none of its own
	TombstoneHeader = "x-trine-tombstone" // true: the record deletes its key
	StampHeader     = "timestamp_in_ms"   // beside AMQP's timestamp, which has seconds
)

// Names under which a reader gets headers that its protocol cannot carry as they are.
const (
	ReservedPrefix = "x-trine-header-"      // followed by a name that the reader's protocol reserves
	HexPrefix      = "x-trine-hex-"         // followed by a name with characters that it forbids, in hexadecimal
	LongHeaders    = "x-trine-long-headers" // an array of name and value for each name that is too long
	OmittedHeaders = "x-trine-omitted"      // the number of headers that do not fit
)

// Body returns the body of a message, which is never nil: a record without a value deletes its key.
func Body(b []byte) []byte {
	if b == nil {
		return []byte{}
	}
	return b
}

// Named are the values of the headers that have one name, in their order.
type Named struct {
	Name   string
	Values [][]byte
}

// ByName gathers headers by name, in the order of each name's first.
func ByName(hs []core.Header) []Named {
	all := make([]Named, 0, len(hs))
	at := make(map[string]int, len(hs))
	for i := range hs {
		k, again := at[hs[i].Key]
		if !again {
			k = len(all)
			at[hs[i].Key], all = k, append(all, Named{Name: hs[i].Key})
		}
		all[k].Values = append(all[k].Values, hs[i].Value)
	}
	return all
}
