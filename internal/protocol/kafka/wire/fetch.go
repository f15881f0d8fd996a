package wire

import (
	"github.com/twmb/franz-go/pkg/kbin"

	"trine/internal/core"
	"trine/internal/protocol/kafka/fetchsession"
)

// The epochs of a fetch session that are none of its requests.
const (
	EpochWithout = -1 // there is no session, and none is to be begun
	EpochFirst   = 0  // one is to be begun
)

// Fetch is a Fetch request.
type Fetch struct {
	WaitMs   int32
	BytesMin int32
	BytesMax int32
	Stable   bool // isolation level "read committed"
	Session  int32
	Epoch    int32 // of the session
	Rack     string
	Parts    []fetchsession.Part
	Gone     []fetchsession.Key // they leave the session
}

// Read reads versions 0 to 18. Names alias the body. What names more partitions than
// session.RequestMax is refused.
func (f *Fetch) Read(body []byte, v int16, flexible bool) error {
	in := Reader{Reader: kbin.Reader{Src: body}, Flexible: flexible}
	f.Epoch, f.BytesMax = EpochWithout, 1<<31-1
	if v <= 14 {
		in.Int32() // which replica it is: none speaks this protocol
	}
	f.WaitMs = in.Int32()
	f.BytesMin = in.Int32()
	if v >= 3 {
		f.BytesMax = in.Int32()
	}
	if v >= 4 {
		f.Stable = in.Int8() == 1
	}
	if v >= 7 {
		f.Session = in.Int32()
		f.Epoch = in.Int32()
	}
	named := 0
	for n := in.Count(); n > 0 && in.Ok(); n-- {
		key := readKey(&in, v)
		for k := in.Count(); k > 0 && in.Ok(); k-- {
			if named++; named > fetchsession.RequestMax {
				return ErrShape
			}
			f.Parts = append(f.Parts, readPart(&in, v, key))
		}
		in.Tags(nil)
	}
	if v >= 7 {
		for n := in.Count(); n > 0 && in.Ok(); n-- {
			key := readKey(&in, v)
			for k := in.Count(); k > 0 && in.Ok(); k-- {
				if named++; named > fetchsession.RequestMax {
					return ErrShape
				}
				key.Index = in.Int32()
				f.Gone = append(f.Gone, key)
			}
			in.Tags(nil)
		}
	}
	if v >= 11 {
		f.Rack = in.Name()
	}
	in.Tags(nil)
	return in.Complete()
}

func readKey(in *Reader, v int16) (k fetchsession.Key) {
	if v >= 13 {
		k.ID = in.Uuid()
	} else {
		k.Topic = in.Name()
	}
	return k
}

func readPart(in *Reader, v int16, key fetchsession.Key) fetchsession.Part {
	p := fetchsession.Part{Key: key, Epoch: -1, LastEpoch: -1}
	p.Index = in.Int32()
	if v >= 9 {
		p.Epoch = in.Int32()
	}
	p.From = core.Offset(in.Int64())
	if v >= 12 {
		p.LastEpoch = in.Int32()
	}
	if v >= 5 {
		in.Int64() // a follower's first offset
	}
	p.BytesMax = in.Int32()
	in.Tags(nil)
	return p
}
