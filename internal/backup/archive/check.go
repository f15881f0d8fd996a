package archive

import (
	"errors"
	"io"

	"trine/internal/core"
	"trine/internal/core/record"
)

// Checker holds the pieces of an archive against each other and against its contents.
type Checker struct {
	Contents *Contents // nil: not read yet
	streams  map[uint32]*checked
	docs     int64
	begun    bool
	coder    record.Coder
}

type checked struct {
	name    string
	next    core.Offset
	records int64
}

// Take checks one piece, in order.
func (c *Checker) Take(k Kind, data []byte) error {
	if c.streams == nil {
		c.streams = map[uint32]*checked{}
	}
	if c.begun != (k != KindBegin) {
		return damaged(nil, "corrupt backup: blocks are out of order")
	}
	c.begun = true
	switch k {
	case KindStream:
		var s Stream
		if err := Decode(data, s.Fields); err != nil {
			return err
		}
		if c.streams[s.Number] == nil {
			c.streams[s.Number] = &checked{name: s.Name}
		}
	case KindBatches:
		return c.batches(data)
	case KindTracking:
		return c.tracking(data)
	case KindDeadLetters:
		var d DeadLetters
		err := Decode(data, d.Fields)
		if err == nil && c.streams[d.Stream] == nil {
			return damaged(nil, "corrupt backup: dead letters refer to unknown stream %d", d.Stream)
		}
		return err
	case KindDocuments:
		var d Documents
		err := Decode(data, d.Fields)
		c.docs += int64(len(d.All))
		return err
	case KindContents:
		return c.contents(data)
	case KindFailure:
		return errors.New(string(data))
	}
	return nil // of a later release, and not needed to restore what is known here
}

func (c *Checker) batches(data []byte) error {
	var b Batches
	if err := Decode(data, b.Fields); err != nil {
		return err
	}
	s := c.streams[b.Stream]
	if s == nil {
		return damaged(nil, "corrupt backup: messages refer to unknown stream %d", b.Stream)
	}
	all, err := record.Split(b.Data)
	if err != nil {
		return damaged(err, "corrupt backup: invalid message block in %s", s.name)
	}
	for _, one := range all {
		h, err := record.Check(one)
		if err != nil {
			return damaged(err, "corrupt backup: invalid record batch in %s at offset %d", s.name, s.next)
		}
		if err := c.coder.Each(one, record.UnpackedMax, func(core.Offset, *core.Record) bool { return true }); err != nil {
			return damaged(err, "corrupt backup: the record batch of %s at offset %d cannot be decoded", s.name, h.Base)
		}
		if h.Base < s.next {
			return damaged(nil, "corrupt backup: out-of-order record batch in %s: offset %d, expected at least %d", s.name, h.Base, s.next)
		}
		s.next = h.Next()
		s.records += int64(h.Count)
	}
	return nil
}

func (c *Checker) tracking(data []byte) error {
	var t Tracking
	if err := Decode(data, t.Fields); err != nil {
		return err
	}
	if c.streams[t.Stream] == nil {
		return damaged(nil, "corrupt backup: stored offsets refer to unknown stream %d", t.Stream)
	}
	if err := (&core.TrackRequest{Update: t.Tracking}).Validate(); err != nil {
		return damaged(err, "corrupt backup: invalid stored offsets in %s", c.streams[t.Stream].name)
	}
	return nil
}

func (c *Checker) contents(data []byte) error {
	var all Contents
	if err := Decode(data, all.Fields); err != nil {
		return err
	}
	for i := range all.Streams {
		h := &all.Streams[i]
		s := c.streams[h.Number]
		if s == nil || s.name != h.Name || s.records != h.Records {
			return damaged(nil, "corrupt backup: the messages of %s do not match the index", h.Name)
		}
	}
	if len(all.Streams) != len(c.streams) || all.Documents != c.docs {
		return damaged(nil, "corrupt backup: found %d streams and %d documents, but the index lists %d and %d", len(c.streams), c.docs,
			len(all.Streams), all.Documents)
	}
	c.Contents = &all
	return nil
}

// Verify reads an archive to its end. each is told of every piece that is good; nil: nobody.
func Verify(r io.Reader, each func(a *Reader, k Kind, data []byte) error) (*Contents, error) {
	a, err := NewReader(r)
	if err != nil {
		return nil, err
	}
	defer a.Close()
	var c Checker
	defer c.coder.Close()
	for {
		k, data, err := a.Next()
		if err == io.EOF {
			return c.Contents, nil
		}
		if err == nil {
			err = c.Take(k, data)
		}
		if err == nil && each != nil {
			err = each(a, k, data)
		}
		if err != nil {
			return nil, err
		}
	}
}
