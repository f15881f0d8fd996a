package fetch

import (
	"trine/internal/core"
	"trine/internal/protocol/kafka/conn"
	"trine/internal/protocol/kafka/env"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/recordbatch"
)

// convert converts the batches that other protocols have written. For a client from before Kafka 0.11, it then converts all
// batches to the old message format.
func (f *request) convert(read *core.Read, results []core.ReadAnswer) {
	convertForeign(f.service.Node, read, results)
	if f.Version >= batchesFrom {
		return
	}
	magic := byte(0)
	if f.Version >= 2 {
		magic = 1
	}
	coder := recordbatch.GetCoder()
	defer recordbatch.PutCoder(coder)
	room := max(read.BytesMax, 1)
	for i := range f.partitions {
		if p := &f.partitions[i]; p.code == errcode.None && len(results) > 0 {
			room -= recordbatch.Answer(&results[0], coder, magic, p.From, room)
			results = results[1:]
		}
	}
}

func convertForeign(node *env.Node, read *core.Read, results []core.ReadAnswer) {
	coder := recordbatch.GetCoder()
	defer recordbatch.PutCoder(coder)
	recordbatch.Plain(read, results, coder, func(stream core.StreamID, at core.Offset, err error) {
		node.Core.Streams().ReportUndecodable(stream, at, err)
	})
}

// PrepareConversion must be called in the callback of a request's read. If another protocol has written some of the batches,
// it returns a function that converts them, which blocks while memory is short.
func PrepareConversion(node *env.Node, r *conn.Request, read *core.Read, results []core.ReadAnswer) (needed bool, convert func()) {
	if !recordbatch.Foreign(results) {
		return false, nil
	}
	return true, prepareConversion(r, read, results, func(read *core.Read, results []core.ReadAnswer) { convertForeign(node, read, results) })
}
