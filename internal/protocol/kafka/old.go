package kafka

import (
	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/recordbatch"
)

// Clients from before Kafka 0.11 do not know record batches. What they write is
// turned into one (package door), what they read into messages as they were. They are
// not told that their versions are served, as Kafka no longer does: those who need
// this do not ask.

// convert turns what was read into what the client can read: what other protocols' clients
// wrote into records, and for those of old all into messages of the version that they know.
func (f *fetching) convert(asked *core.Read, as []core.ReadAnswer) {
	magic := byte(0)
	if f.r.version >= 2 {
		magic = 1
	}
	f.r.c.f.plain(asked, as)
	if f.r.version >= batchesFrom {
		return
	}
	coder := coders.Get().(*record.Coder)
	defer putCoder(coder)
	n, left := 0, max(asked.BytesMax, 1)
	for i := range f.parts {
		p := &f.parts[i]
		if p.code != errcode.None || n >= len(as) {
			continue
		}
		a := &as[n]
		n++
		left -= recordbatch.Answer(a, coder, magic, p.From, left)
	}
}

// plain turns what other protocols' clients wrote into records as Kafka's have them.
func (f *Front) plain(asked *core.Read, as []core.ReadAnswer) {
	coder := coders.Get().(*record.Coder)
	defer putCoder(coder)
	recordbatch.Plain(asked, as, coder, func(s core.StreamID, at core.Offset, err error) {
		f.core.Streams().ReportUndecodable(s, at, err)
	})
}
