package socket

import "trine/internal/core/record"

// inputStep is the least memory that GrowInput allocates for a request that needs it. It holds a message of 1 MiB.
const inputStep = modestMax + gatherFree

// GrowInput implements Receiver for a Conn that keeps the start of a request of size bytes in a slice. It returns the
// new slice, and the memory to read into. That is nil until so much has arrived that the node's budget counts the
// request, so a client cannot reserve memory by announcing a size.
//
// The Conn must add bytes with AppendInput, and pass InputMemory to Wire.Gathered.
func GrowInput(w Wire, in []byte, size int) (grown, spare []byte) {
	if len(in) <= gatherFree || len(in) >= size {
		return in, nil
	}
	if cap(in) < min(size, inputStep) || len(in) == cap(in) {
		in = record.AppendBytes(record.UnclearedBuffer(min(size, max(inputStep, 4*len(in)))), in)
		w.Gathered(cap(in), size)
	}
	return in, in[len(in):min(size, cap(in))]
}

// AppendInput appends b to in. It copies nothing if b was read into the memory that GrowInput returned.
func AppendInput(in, b []byte) []byte {
	spare := in[len(in):cap(in)]
	if len(b) > 0 && len(b) <= len(spare) && &b[0] == &spare[0] {
		return in[:len(in)+len(b)]
	}
	return record.AppendBytes(in, b)
}

// InputMemory returns the length of in, plus the memory that GrowInput has allocated for the rest of its request.
func InputMemory(in []byte, size int) int {
	if len(in) <= gatherFree {
		return len(in)
	}
	return max(len(in), min(size, cap(in)))
}

// TrimInput releases the memory that GrowInput has allocated in advance. A Conn calls it when it stops reading in the
// middle of a request, because only the bytes that have arrived are counted while it waits.
func TrimInput(in []byte) []byte {
	if len(in) <= gatherFree || cap(in) <= 2*len(in) {
		return in
	}
	return record.AppendBytes(nil, in)
}
