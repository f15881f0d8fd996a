package rawsys

import "golang.org/x/sys/unix"

// WriteMapped sends the first n bytes of parts, which may lie in a mapped file, and returns how many the socket has
// accepted. If wait is set, it waits for room until the write deadline. Errors are left to Write, which must follow:
// the kernel holds back the last packet until then.
//
// It uses ordinary system calls, because a page fault can wait for the disk.
func (c *Conn) WriteMapped(parts [][]byte, n int, wait bool) (sent int) {
	rest := make([][]byte, 0, len(parts))
	for _, p := range parts {
		if p = p[:min(len(p), n)]; len(p) > 0 {
			rest, n = append(rest, p), n-len(p)
		}
	}
	_ = c.raw.Write(func(fd uintptr) (done bool) {
		for len(rest) > 0 {
			c.mappedWrite.Lock()
			k, err := unix.SendmsgBuffers(int(fd), rest[:min(len(rest), partsMax)], nil, nil, unix.MSG_MORE)
			c.mappedWrite.Unlock()
			if err != nil {
				return err != unix.EAGAIN || !wait
			}
			for sent += k; len(rest) > 0 && k >= len(rest[0]); {
				k, rest = k-len(rest[0]), rest[1:]
			}
			if k > 0 {
				rest[0] = rest[0][k:]
			}
		}
		return true
	})
	return sent
}
