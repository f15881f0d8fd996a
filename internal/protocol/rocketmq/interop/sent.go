package interop

import (
	"bytes"
	"compress/zlib"
	"encoding/binary"
	"fmt"
	"io"
	"unsafe"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front/interop"
	"trine/internal/protocol/rocketmq/wire"
)

// SentHeader is the key of the header in which a Sent stands.
const SentHeader = "rocket"

const sentVersion = 1

// SentFixedMax bounds what stands before a Sent's properties.
const SentFixedMax = 1 + 5*binary.MaxVarintLen64 + 17 + binary.MaxVarintLen64

// Sent is what RocketMQ says of a message beside its body and its keys. As a header's value:
//
//	uint8 version 1
//	varint flag  uvarint system flag  varint born ms  uvarint reconsumed
//	varint prepared offset  uint8 0, 4 or 16, address of the sender  uvarint its port
//	properties as received, to the end
type Sent struct {
	Flag       int32
	SysFlag    int32
	BornMs     int64
	Born       wire.Host
	Reconsumed int32
	Prepared   int64
	Props      []byte
}

// Append appends the header's value.
func (s *Sent) Append(b []byte) []byte {
	b = append(b, sentVersion)
	b = binary.AppendVarint(b, int64(s.Flag))
	b = binary.AppendUvarint(b, uint64(uint32(s.SysFlag)))
	b = binary.AppendVarint(b, s.BornMs)
	b = binary.AppendUvarint(b, uint64(uint32(s.Reconsumed)))
	b = binary.AppendVarint(b, s.Prepared)
	switch {
	case s.Born == wire.Host{}:
		b = append(b, 0)
	case s.Born.V6:
		b = append(append(b, 16), s.Born.IP[:]...)
	default:
		b = append(append(b, 4), s.Born.IP[:4]...)
	}
	b = binary.AppendUvarint(b, uint64(uint32(s.Born.Port)))
	return append(b, s.Props...)
}

// ReadSent reads a header's value; false where it is no Sent.
func ReadSent(b []byte) (s Sent, ok bool) {
	if !s.Read(b) {
		return Sent{}, false
	}
	return s, true
}

// Read is ReadSent without a copy of the result. If it returns false, the contents of s are undefined.
func (s *Sent) Read(b []byte) bool {
	if len(b) == 0 || b[0] != sentVersion {
		return false
	}
	flag, i := uvarintAt(b, 1)
	sysFlag, i := uvarintAt(b, i)
	born, i := uvarintAt(b, i)
	reconsumed, i := uvarintAt(b, i)
	prepared, i := uvarintAt(b, i)
	if i >= len(b) {
		return false
	}
	s.Flag, s.SysFlag, s.BornMs = int32(signed(flag)), int32(sysFlag), signed(born)
	s.Reconsumed, s.Prepared, s.Born = int32(reconsumed), signed(prepared), wire.Host{}
	n, address := int(b[i]), b[i+1:]
	switch {
	case n == 4 && len(address) >= 4:
		*(*[4]byte)(s.Born.IP[:]) = [4]byte(address)
	case n == 16 && len(address) >= 16:
		s.Born.IP, s.Born.V6 = [16]byte(address), true
	case n != 0:
		return false
	}
	port, i := uvarintAt(b, i+1+n)
	if i > len(b) {
		return false
	}
	s.Born.Port, s.Props = int32(port), b[i:]
	return true
}

// SentProps returns the properties in a header's value without decoding the fields before them. It reports false if
// it cannot find them.
func SentProps(b []byte) (props []byte, ok bool) {
	if len(b) == 0 || b[0] != sentVersion {
		return nil, false
	}
	i := skipVarints(b, 1, 5)
	if i >= len(b) {
		return nil, false
	}
	if i = skipVarints(b, i+1+int(b[i]), 1); i > len(b) { // the address and the port
		return nil, false
	}
	return b[i:], true
}

// skipVarints returns the index after n varints at b[i:]. That is beyond len(b) if there are fewer.
func skipVarints(b []byte, i, n int) int {
	for ; n > 0; i++ {
		if i >= len(b) {
			return len(b) + 1
		}
		n -= int(^b[i] >> 7)
	}
	return i
}

// uvarintAt decodes the unsigned varint at b[i:], and returns the index after it. That is beyond len(b) if there is none.
func uvarintAt(b []byte, i int) (v uint64, next int) {
	for shift := uint(0); i < len(b) && (shift < 63 || b[i] <= 1); shift += 7 {
		c := b[i]
		v |= uint64(c&0x7f) << (shift & 63)
		if i++; c < 0x80 {
			return v, i
		}
	}
	return 0, len(b) + 1
}

// signed undoes the zigzag encoding of a varint.
func signed(u uint64) int64 { return int64(u>>1) ^ -int64(u&1) }

// plain implements Idiom.Plain.
func plain(p *core.Record, header []byte, headers []core.Header) (said int, ok bool) {
	var s Sent
	if !s.Read(header) {
		return 0, false
	}
	p.Value, p.Headers = interop.Body(s.body(p.Value)), headers
	if s.BornMs > 0 {
		p.Stamp = core.Stamp(s.BornMs)
	}
	wire.EachProp(s.Props, func(key, value []byte) bool {
		switch string(key) {
		case wire.PropKeys:
			if p.Key == nil {
				p.Key = value
			}
		case wire.PropWait: // how its sender waited
		case interop.TombstoneHeader:
			if string(value) == "true" { // the body is a placeholder: clients cannot send an empty one
				p.Value = nil
			}
		default:
			name := unsafe.String(unsafe.SliceData(key), len(key)) // aliases the record, as its own keys do
			p.Headers = append(p.Headers, core.Header{Key: headerName(name), Value: value})
		}
		return true
	})
	return 0, true
}

// bodyMax is what a body may amount to when decompressed: four times what a message may have.
const bodyMax = 16 << 20

// body gives a body as it was before its client compressed it; as it is, where that fails.
func (s *Sent) body(b []byte) []byte {
	if out, err := Unpack(s.SysFlag, b); err == nil {
		return out
	}
	return b
}

// UnpackedSize returns an upper bound for the memory of Unpack's result. It is 0 if the body is not compressed.
func UnpackedSize(sysFlag int32, b []byte) int {
	switch {
	case sysFlag&wire.SysCompressed == 0:
		return 0
	case sysFlag&wire.SysCodec>>8 == 2:
		return min(record.EstimateSize(record.Zstd, b), bodyMax)
	}
	return int(min(int64(len(b))*record.DeflateRatio, bodyMax))
}

// Unpack returns a body as it was before its client compressed it, as its system flag says. Clients of
// RocketMQ 5 write gzip where others write zlib, and the flag is the same.
func Unpack(sysFlag int32, b []byte) (out []byte, err error) {
	if sysFlag&wire.SysCompressed == 0 {
		return b, nil
	}
	var c record.Coder
	defer c.Close()
	switch codec := sysFlag & wire.SysCodec >> 8; {
	case codec == 1:
		out, err = c.Unpack(record.LZ4, b, bodyMax)
	case codec == 2:
		out, err = c.Unpack(record.Zstd, b, bodyMax)
	case bytes.HasPrefix(b, gzipMagic):
		out, err = c.Unpack(record.Gzip, b, bodyMax)
	default:
		var z io.ReadCloser
		if z, err = zlib.NewReader(bytes.NewReader(b)); err == nil {
			out, err = io.ReadAll(io.LimitReader(z, bodyMax+1))
		}
	}
	if err == nil && len(out) > bodyMax {
		err = fmt.Errorf("decompressed message body exceeds %d bytes", bodyMax)
	}
	return out, err
}

var gzipMagic = []byte{0x1f, 0x8b}
