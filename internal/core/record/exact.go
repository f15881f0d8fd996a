package record

import (
	"errors"
	"fmt"
	"io"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/snappy"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
)

// UnpackInto decompresses src, which must fill dst exactly. Unlike Unpack it reads Snappy in its framing format,
// and it stops as soon as dst is full, so that the caller decides how much memory untrusted input may use.
func (c *Coder) UnpackInto(dst []byte, codec Codec, src []byte) error {
	c.src.Reset(src)
	defer c.src.Reset(nil)
	var err error
	switch codec {
	case Gzip:
		if c.gunzip == nil {
			c.gunzip = new(gzip.Reader)
		}
		if err = c.gunzip.Reset(&c.src); err == nil {
			err = readExactly(dst, c.gunzip)
		}
	case Snappy:
		if c.unsnappy == nil {
			c.unsnappy = snappy.NewReader(nil)
		}
		c.unsnappy.Reset(&c.src)
		err = readExactly(dst, c.unsnappy)
	case LZ4:
		if c.unlz4 == nil {
			c.unlz4 = lz4.NewReader(nil)
		}
		c.unlz4.Reset(&c.src)
		err = readExactly(dst, c.unlz4)
	case Zstd:
		err = c.unpackZstdInto(dst, src)
	default:
		return fmt.Errorf("%w %d", ErrCodec, uint8(codec))
	}
	if err != nil && !errors.Is(err, ErrLarge) {
		return fmt.Errorf("%w: %s: %v", ErrForm, codec, err)
	}
	return err
}

// readExactly fills dst from r, and fails unless r ends there.
func readExactly(dst []byte, r io.Reader) error {
	if _, err := io.ReadFull(r, dst); err != nil {
		return err
	}
	var extra [1]byte
	switch _, err := io.ReadFull(r, extra[:]); err {
	case io.EOF:
		return nil
	case nil:
		return ErrLarge
	default:
		return err
	}
}

func (c *Coder) unpackZstdInto(dst, src []byte) error {
	if c.unzstdCapped == nil {
		d, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true),
			zstd.WithDecoderMaxWindow(zstdWindowMax), zstd.WithDecodeAllCapLimit(true))
		if err != nil {
			return err
		}
		c.unzstdCapped = d
	}
	out, err := c.unzstdCapped.DecodeAll(src, dst[:0:len(dst)])
	switch {
	case errors.Is(err, zstd.ErrDecoderSizeExceeded) || len(out) > len(dst):
		return ErrLarge
	case err != nil:
		return err
	case len(out) < len(dst):
		return io.ErrUnexpectedEOF
	}
	if len(out) > 0 && &out[0] != &dst[0] { // the decoder may ask for spare capacity
		copy(dst, out)
	}
	return nil
}
