package catalog

import "trine/internal/core"

// Result is what a command came to. Kind is OK, or says why nothing was done.
type Result struct {
	Kind     core.Kind
	Name     string // the stream or document that it was about
	Detail   string
	Revision core.Revision // the command's own; with Conflict the present one
	// IDs are the streams that a Put defined, altered and removed, in order; with
	// Exist the one that is there; of InSync those whose items were refused; of
	// Report and Decide those that lead again.
	IDs []core.StreamID
}

// Encode gives the result's bytes.
func (res Result) Encode() []byte {
	w := &writer{b: make([]byte, 0, 32+len(res.Detail)+10*len(res.IDs))}
	w.byte(version)
	w.byte(byte(res.Kind))
	w.string(res.Name)
	w.string(res.Detail)
	w.int(int64(res.Revision))
	w.uint(uint64(len(res.IDs)))
	for _, id := range res.IDs {
		w.uint(uint64(id))
	}
	return w.b
}

// DecodeResult reads what Apply gave.
func DecodeResult(b []byte) (Result, error) {
	r := newReader(b)
	if r.Byte() != version {
		r.Fail("unsupported version")
	}
	res := Result{Kind: core.Kind(r.Byte()), Name: r.Text(), Detail: r.Text(),
		Revision: core.Revision(r.Int())}
	res.IDs = r.streams()
	return res, r.end("decode result")
}

// Err gives the result as an error of operation op, nil where it is OK.
func (res Result) Err(op string) error {
	if res.Kind == core.OK {
		return nil
	}
	return &core.Error{Op: op, Name: res.Name, Kind: res.Kind, Detail: res.Detail}
}

func (r *reader) streams() []core.StreamID {
	n := r.Count(1)
	if n == 0 {
		return nil
	}
	ids := make([]core.StreamID, n)
	for i := range ids {
		ids[i] = core.StreamID(r.Uint())
	}
	return ids
}

// Outcome gives what an encoded result says as an error of an operation; nil: it was done.
func Outcome(op string, b []byte) error {
	r, err := DecodeResult(b)
	if err != nil {
		return err
	}
	return r.Err(op)
}
