package convert

import (
	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/util/memory"
)

// Size returns the total size of the batches in the results of a read.
func Size(results ...core.ReadAnswer) (size int) {
	for i := range results {
		for _, b := range results[i].Batches {
			size += len(b)
		}
	}
	return size
}

// Cost returns the memory that it takes to keep the results of a read, to decompress their batches one at a time, and
// to encode their records up to outputMax bytes, or one larger record.
func Cost(outputMax int, results ...core.ReadAnswer) int {
	stored, unpacked, largest := 0, 0, 0
	for i := range results {
		for _, b := range results[i].Batches {
			n := record.UnpackedSize(b)
			stored, unpacked, largest = stored+len(b), unpacked+n, max(largest, n)
		}
	}
	if stored+unpacked <= memory.Small { // small reads must qualify for the account's headroom
		return stored + unpacked
	}
	return 2*stored + largest + max(largest, min(unpacked, outputMax))
}

// Reserve passes a reservation for the Cost of a read's results to then. Call it in the read's callback, without a lock.
// If memory is short, then runs later on a new goroutine. Meanwhile, the batches count as responses, which holds back
// further reads.
func Reserve(account *memory.Account, use memory.Use, outputMax int, results []core.ReadAnswer, then func(memory.Reservation)) {
	cost := Cost(outputMax, results...)
	reserved, ok := account.TryReserve(use, cost)
	if ok {
		then(reserved)
		return
	}
	size := Size(results...)
	account.Add(memory.Responses, size)
	account.Wait(use, cost, cost, func(reserved memory.Reservation) {
		account.Add(memory.Responses, -size)
		then(reserved)
	})
}
