package recordbatch

import (
	"cmp"
	"errors"
	"fmt"

	"trine/internal/core"
	"trine/internal/core/record"

	"trine/internal/front/interop/convert"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/settings"
)

// The versions of Produce from which on there are batches, and zstd.
const (
	batchesFrom = 3
	zstdFrom    = 7
)

// Validate is one partition's share of a Produce request.
type Validate struct {
	Bytes   []byte
	Version int16 // of the request
	Txn     bool  // it may be part of a transaction
	To      string

	Faults []Fault // the records for which Judge refused it

	UnpackedMax int  // the memory that is reserved for decompression; 0: record.UnpackedMax
	NeedsMemory bool // Judge has failed only because of UnpackedMax
}

// ValidationCost estimates the memory that Judge needs while it runs, and for the bytes that replace the batch.
func ValidationCost(batch []byte, s *settings.Topic) (working, output int) {
	if Old(batch) {
		size := len(batch)
		for m, rest, err := cut(batch); err == nil; m, rest, err = cut(rest) {
			size = min(size+record.EstimateSize(record.Codec(m.attrs&codecMask), m.r.Value), record.UnpackedMax)
		}
		return 3 * size, min(size, s.RecordsMax)
	}
	size := record.UnpackedSize(batch)
	if s.Producers {
		return size, 0
	}
	if h, err := record.Parse(batch); err != nil || h.Codec() == s.Codec {
		return size, 0
	}
	size = max(size, len(batch))
	return 2 * size, min(size, s.RecordsMax)
}

func (b *Validate) unpackedMax() int {
	return max(cmp.Or(b.UnpackedMax, record.UnpackedMax), len(b.Bytes))
}

// checkMemory sets NeedsMemory from the error of a decompression.
func (b *Validate) checkMemory(err error) {
	b.NeedsMemory = errors.Is(err, record.ErrLarge) && b.unpackedMax() < record.UnpackedMax
}

// Judge gives the code with which a batch is refused, and why. Else the batch's bytes are those
// to append; stamp is the time that its records were given, or -1.
func (b *Validate) Judge(coder *record.Coder, s *settings.Topic, now core.Stamp) (stamp core.Stamp,
	code int16, why string) {
	h, code, why := b.check(coder, s, now)
	if code != 0 {
		return -1, code, why
	}
	greatest, code, why := b.checkRecords(coder, s, &h, now)
	switch {
	case code != 0:
		return -1, code, why
	case h.AppendTime():
		return -1, errcode.InvalidTimestamp, "producers must not set the timestamp type to LogAppendTime"
	}
	if greatest != h.Max {
		record.SetMax(b.Bytes, greatest)
	}
	if !s.Producers && h.Codec() != s.Codec {
		var err error
		if b.Bytes, err = coder.Recompress(b.Bytes, s.Codec, record.UnpackedMax); err != nil {
			return -1, codeOf(err, h), err.Error()
		}
		if len(b.Bytes) > s.RecordsMax {
			return -1, errcode.MessageTooLarge, fmt.Sprintf("the batch has %d bytes with the topic's compression.type, "+
				"but the limit is %d (max.message.bytes)", len(b.Bytes), s.RecordsMax)
		}
	}
	if s.AppendTime {
		record.SetStamp(b.Bytes, now)
		return now, 0, ""
	}
	return -1, 0, ""
}

// check looks at the batch's head. Messages of clients that know no batches become one.
func (b *Validate) check(coder *record.Coder, s *settings.Topic, now core.Stamp) (h record.Header,
	code int16, why string) {
	if b.Version < batchesFrom && Old(b.Bytes) {
		var err error
		if b.Bytes, err = Up(coder, b.Bytes, now, b.unpackedMax()); err != nil {
			b.checkMemory(err)
			return h, codeOf(err, h), err.Error()
		}
	}
	if len(b.Bytes) == 0 {
		return h, errcode.InvalidRecord, "the request contains no record batch for this partition"
	}
	h, err := record.Check(b.Bytes)
	_, horizon := h.Horizon()
	switch {
	case err != nil:
		return h, codeOf(err, h), err.Error()
	case len(b.Bytes) > s.RecordsMax:
		return h, errcode.MessageTooLarge, ""
	case h.Control():
		return h, errcode.InvalidRecord, "clients are not allowed to write control records"
	case h.Base != 0:
		return h, errcode.InvalidRecord, "the base offset of a produced batch must be 0"
	case horizon:
		return h, errcode.InvalidRecord, "clients are not allowed to set the delete horizon"
	case h.Count == 0 || h.Span() != h.Count:
		return h, errcode.InvalidRecord, "the record count does not match the last offset delta"
	case h.Producer < -1, convert.Gathered(&h), h.Producer >= 0 && (h.ProducerEpoch < 0 || h.Sequence < 0):
		return h, errcode.InvalidRecord, "invalid producer ID, epoch or sequence number"
	case h.Transactional() && !b.Txn:
		return h, errcode.TransactionalIDAuthorizationFailed, ""
	case h.Codec() == record.Zstd && b.Version < zstdFrom:
		return h, errcode.UnsupportedCompressionType, "zstd compression requires Produce version 7 or later"
	}
	return h, 0, ""
}

// checkRecords looks into the batch, and gives the greatest of its records' times.
func (b *Validate) checkRecords(coder *record.Coder, s *settings.Topic, h *record.Header, now core.Stamp) (
	greatest core.Stamp, code int16, why string) {
	all, err := coder.Survey(b.Bytes, b.unpackedMax())
	if err != nil {
		b.checkMemory(err)
		return 0, codeOf(err, *h), err.Error()
	}
	if t := timesOf(s, now); s.Compact && all.NoKey || !t.has(all.Greatest) || !t.has(all.Least) {
		code, why = b.findFaults(coder, s, t)
	}
	return all.Greatest, code, why
}

// after gives a stamp ms later, or earlier, without overflow.
func after(s core.Stamp, ms int64) core.Stamp {
	sum := s + core.Stamp(ms)
	switch {
	case ms > 0 && sum < s:
		return 1<<63 - 1
	case ms < 0 && sum > s:
		return -1 << 63
	}
	return sum
}

// codeOf gives the code for a batch that core/record refuses; h is what it could read of
// its header.
func codeOf(err error, h record.Header) int16 {
	const lengthMin = 14 // of what Kafka takes for a batch at all
	switch {
	case errors.Is(err, record.ErrCRC), h.Magic > record.MagicNow,
		h.Magic == record.MagicNow && h.Length < lengthMin:
		return errcode.CorruptMessage
	case errors.Is(err, record.ErrCodec):
		return errcode.UnsupportedCompressionType
	}
	return errcode.InvalidRecord
}
