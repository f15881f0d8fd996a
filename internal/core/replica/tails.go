package replica

// Tails is what all tails of a node have in memory together.
type Tails struct {
	bytes int
	n     int // that have anything
}

// Weigh takes in what a tail has by now. was is what it was counted with, and is kept.
func (s *Tails) Weigh(was *int, bytes int) {
	switch {
	case *was == 0 && bytes > 0:
		s.n++
	case *was > 0 && bytes == 0:
		s.n--
	}
	s.bytes += bytes - *was
	*was = bytes
}

// Bytes gives their sum.
func (s *Tails) Bytes() int { return s.bytes }

// Share gives what each may have of so many bytes.
func (s *Tails) Share(bytes int) int { return bytes / max(s.n, 1) }

// Plus returns the total of two sets of tails.
func (s *Tails) Plus(o Tails) Tails { return Tails{s.bytes + o.bytes, s.n + o.n} }

// Minus returns what remains without a subset of the tails.
func (s *Tails) Minus(o Tails) Tails { return Tails{s.bytes - o.bytes, s.n - o.n} }
