package wire

// Strict gives JSON as everybody reads it from what fastjson wrote: that leaves numbers
// bare where they are the keys of a map. What it gives may be what it was given.
func Strict(b []byte) []byte {
	var out []byte
	done := 0 // bytes of b that out has
	for i := 0; i < len(b); i++ {
		switch b[i] {
		case '"':
			for i++; i < len(b) && b[i] != '"'; i++ {
				if b[i] == '\\' {
					i++
				}
			}
		case '{', ',':
			from := i + 1
			s := scanner{b: b, at: from}
			if _, err := s.word(); err != nil {
				continue
			}
			key := s.at
			for from = key; from > i+1 && b[from-1] > ' '; from-- { // word skips space before it
			}
			if s.next(':') {
				out = append(append(append(out, b[done:from]...), '"'), b[from:key]...)
				out, done = append(out, '"'), key
			}
			i = key - 1
		}
	}
	if done == 0 {
		return b
	}
	return append(out, b[done:]...)
}
