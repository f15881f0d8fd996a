package archive

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	"github.com/klauspost/compress/zstd"

	"trine/internal/core"
)

// Kind says what a piece is. The values are stored.
type Kind uint8

// The kinds of pieces.
const (
	KindBegin Kind = 1 + iota
	KindStream
	KindBatches
	KindDocuments
	KindContents
	KindFailure // why nothing follows: text. Only a node that sends an archive writes it
	KindTracking
	KindDeadLetters
)

const (
	headMagic = "TRBK"
	tailMagic = "TRBE"
	version   = 1

	headBytes  = 8
	pieceBytes = 20
	tailBytes  = 20

	flagZstd = 1

	pieceMax  = 1<<30 + 1<<20 // a batch, the largest thing there is, and what stands beside it
	packedMax = 16 << 20      // larger ones are not compressed
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Writer writes an archive.
type Writer struct {
	w      io.Writer
	packer *zstd.Encoder // nil: nothing is compressed
	plain  []byte
	packed []byte
	at     int64
	number uint64
}

// NewWriter begins an archive.
func NewWriter(w io.Writer, compress bool) (*Writer, error) {
	a := &Writer{w: w}
	if compress {
		var err error
		if a.packer, err = zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1),
			zstd.WithEncoderLevel(zstd.SpeedDefault)); err != nil {
			return nil, err
		}
	}
	return a, a.write([]byte{headMagic[0], headMagic[1], headMagic[2], headMagic[3], version, 0, 0, 0})
}

func (a *Writer) write(b []byte) error {
	n, err := a.w.Write(b)
	a.at += int64(n)
	return err
}

// Write appends a piece, whose data may come in parts.
func (a *Writer) Write(k Kind, parts ...[]byte) error {
	size := 0
	for _, p := range parts {
		size += len(p)
	}
	if size > pieceMax {
		return fmt.Errorf("backup block of %d bytes exceeds the limit of %d bytes", size, pieceMax)
	}
	h := [pieceBytes]byte{byte(k)}
	if a.packer != nil && size <= packedMax {
		a.plain = a.plain[:0]
		for _, p := range parts {
			a.plain = append(a.plain, p...)
		}
		parts = [][]byte{a.plain}
		if a.packed = a.packer.EncodeAll(a.plain, a.packed[:0]); len(a.packed) < size {
			parts[0], size = a.packed, len(a.packed)
			h[1] = flagZstd
		}
	}
	binary.BigEndian.PutUint32(h[4:], uint32(size))
	binary.BigEndian.PutUint64(h[8:], a.number)
	crc := crc32.Checksum(h[:16], castagnoli)
	for _, p := range parts {
		crc = crc32.Update(crc, castagnoli, p)
	}
	binary.BigEndian.PutUint32(h[16:], crc)
	a.number++
	if err := a.write(h[:]); err != nil {
		return err
	}
	for _, p := range parts {
		if err := a.write(p); err != nil {
			return err
		}
	}
	return nil
}

// End writes the contents and the tail.
func (a *Writer) End(contents []byte) error {
	t := append(make([]byte, 0, tailBytes), tailMagic...)
	t = append(t, version, 0, 0, 0)
	t = binary.BigEndian.AppendUint64(t, uint64(a.at))
	if err := a.Write(KindContents, contents); err != nil {
		return err
	}
	return a.write(binary.BigEndian.AppendUint32(t, crc32.Checksum(t, castagnoli)))
}

// Reader reads an archive from its beginning.
type Reader struct {
	r        io.Reader
	unpacker *zstd.Decoder
	body     bytes.Buffer
	unpacked []byte
	at       int64
	number   uint64
	ended    bool
}

// ErrCut says that an archive ends before its end.
var ErrCut = errors.New("backup is truncated")

// damaged is the error of an archive that cannot be read.
func damaged(err error, detail string, args ...any) error {
	return &core.Error{Op: "read backup", Kind: core.Invalid, Detail: fmt.Sprintf(detail, args...), Err: err}
}

// NewReader reads the head of an archive.
func NewReader(r io.Reader) (*Reader, error) {
	a := &Reader{r: r}
	var h [headBytes]byte
	if n, err := io.ReadFull(r, h[:]); err != nil {
		return nil, damaged(cut(err), "only %d bytes found", n)
	}
	if string(h[:4]) != headMagic {
		return nil, damaged(nil, "not a Trine backup")
	}
	if string(h[4:]) != string([]byte{version, 0, 0, 0}) {
		return nil, damaged(nil, "unsupported backup format version %d (this release supports version %d); use a newer release",
			binary.LittleEndian.Uint32(h[4:]), version)
	}
	a.at = headBytes
	var err error
	a.unpacker, err = zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(packedMax))
	return a, err
}

// cut makes the end of the file an end that should not be.
func cut(err error) error {
	if err == io.EOF || err == io.ErrUnexpectedEOF {
		return ErrCut
	}
	return err
}

// Close frees what decompression holds.
func (a *Reader) Close() { a.unpacker.Close() }

// Bytes is how much was read.
func (a *Reader) Bytes() int64 { return a.at }

// Next gives the next piece; its data counts until the next call. io.EOF: all was read, and is whole.
func (a *Reader) Next() (k Kind, data []byte, err error) {
	if a.ended {
		return 0, nil, io.EOF
	}
	var h [pieceBytes]byte
	if _, err := io.ReadFull(a.r, h[:]); err != nil {
		return 0, nil, damaged(cut(err), "at byte %d", a.at)
	}
	size := binary.BigEndian.Uint32(h[4:])
	if size > pieceMax {
		return 0, nil, damaged(nil, "corrupt backup: invalid block header at byte %d", a.at)
	}
	a.body.Reset()
	if a.body.Cap() > packedMax {
		a.body = bytes.Buffer{} // of one large message
	}
	// Memory grows with what comes, not with what the head says.
	if n, err := io.CopyN(&a.body, a.r, int64(size)); err != nil {
		return 0, nil, damaged(cut(err), "found only %d of %d bytes of the block at byte %d", n, size, a.at)
	}
	data = a.body.Bytes()
	if crc32.Update(crc32.Checksum(h[:16], castagnoli), castagnoli, data) != binary.BigEndian.Uint32(h[16:]) {
		return 0, nil, damaged(nil, "corrupt backup: checksum mismatch in the block at byte %d", a.at)
	}
	if n := binary.BigEndian.Uint64(h[8:]); n != a.number {
		return 0, nil, damaged(nil, "corrupt backup: the block at byte %d has sequence number %d, expected %d", a.at, n, a.number)
	}
	if h[1] == flagZstd {
		if a.unpacked, err = a.unpacker.DecodeAll(data, a.unpacked[:0]); err != nil {
			return 0, nil, damaged(err, "corrupt backup: cannot decompress the block at byte %d", a.at)
		}
		data = a.unpacked
	}
	began := a.at
	a.number++
	a.at += pieceBytes + int64(size)
	if k = Kind(h[0]); k == KindContents {
		err = a.tail(began)
	}
	return k, data, err
}

func (a *Reader) tail(contents int64) error {
	var t [tailBytes + 1]byte
	n, err := io.ReadFull(a.r, t[:])
	if n < tailBytes {
		return damaged(cut(err), "at byte %d", a.at)
	}
	at, ok := position(t[:tailBytes])
	if !ok || at != contents || n > tailBytes {
		return damaged(nil, "corrupt backup: invalid trailer at byte %d", a.at)
	}
	a.at += tailBytes
	a.ended = true
	return nil
}

// position reads from a tail where the contents stand.
func position(t []byte) (int64, bool) {
	ok := string(t[:4]) == tailMagic && t[4] == version &&
		binary.BigEndian.Uint32(t[16:]) == crc32.Checksum(t[:16], castagnoli)
	return int64(binary.BigEndian.Uint64(t[8:])), ok
}

// ReadContents gives the contents of an archive of so many bytes without reading what stands before them.
func ReadContents(f io.ReaderAt, size int64) (*Contents, error) {
	at, err := IndexPosition(f, size)
	if err != nil {
		return nil, err
	}
	a := &Reader{r: io.NewSectionReader(f, at, size-at), at: at}
	var h [8]byte
	if _, err := f.ReadAt(h[:], at+8); err != nil {
		return nil, damaged(err, "cannot read the index")
	}
	a.number = binary.BigEndian.Uint64(h[:])
	if a.unpacker, err = zstd.NewReader(nil, zstd.WithDecoderConcurrency(1),
		zstd.WithDecoderMaxMemory(packedMax)); err != nil {
		return nil, err
	}
	defer a.Close()
	k, data, err := a.Next()
	if err != nil {
		return nil, err
	}
	if k != KindContents {
		return nil, damaged(nil, "corrupt backup: no index found at byte %d", at)
	}
	var c Contents
	return &c, Decode(data, c.Fields)
}

// IndexPosition returns where the index of a backup file begins.
func IndexPosition(f io.ReaderAt, size int64) (int64, error) {
	var t [tailBytes]byte
	if size < headBytes+pieceBytes+tailBytes {
		return 0, damaged(ErrCut, "only %d bytes found", size)
	}
	if _, err := f.ReadAt(t[:4], 0); err != nil || string(t[:4]) != headMagic {
		return 0, damaged(err, "not a Trine backup")
	}
	if _, err := f.ReadAt(t[:], size-tailBytes); err != nil {
		return 0, damaged(err, "cannot read the trailer")
	}
	at, ok := position(t[:])
	if !ok || at < headBytes || at > size-tailBytes-pieceBytes {
		return 0, damaged(ErrCut, "only %d bytes found", size)
	}
	return at, nil
}
