package recordbatch

import (
	"sync"

	"trine/internal/core/record"
)

// coders is a pool, because a coder's compression state is too large for each connection to have its own.
var coders = sync.Pool{New: func() any { return new(record.Coder) }}

// GetCoder returns a coder from a pool. Pass it to PutCoder afterward.
func GetCoder() *record.Coder { return coders.Get().(*record.Coder) }

// PutCoder returns a coder to the pool.
func PutCoder(coder *record.Coder) {
	coder.Shrink()
	coders.Put(coder)
}
