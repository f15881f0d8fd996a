package core

const (
	// AllowanceMin is the smallest result of Allowance.
	AllowanceMin = 8 << 10
	// BufferedBytes is about how much the kernels accept for a client that does not read.
	BufferedBytes = 512 << 10
)

// Allowance returns how many bytes may be on their way to one consumer. used and limit describe the memory that all
// consumers share, and recent is what this consumer's socket has accepted in the last few seconds.
//
// A consumer can stop reading at any time, and then keeps its allowance in memory. The allowance therefore halves
// with each twentieth of the limit that is in use, so that stalled consumers take less and less. A consumer that is
// reading gets more, in proportion to its rate. The node's throughput bounds the sum of these larger allowances.
func Allowance(used, limit, recent int) int {
	common := limit / 8 >> (max(used, 0) / max(limit/20, 1))
	earned := min((recent-BufferedBytes)/8, max((limit-used)/2, limit/32))
	return max(common, earned, AllowanceMin)
}
