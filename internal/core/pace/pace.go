package pace

import "trine/internal/core"

const (
	Window  = 1 << 20 // bytes under way at once
	most    = Window / 4
	least   = Window / 16
	lostFor = 10 * core.Second // a piece counts no longer: its answer, or its copy, is lost
)

// Lane is all that one node fetches.
type Lane struct {
	Limit   Limit
	waiting []want
	under   []piece
	bytes   int // asked for, of under
	restsTo core.Time
}

type want struct {
	from core.NodeID
	ask  func(bytesMax int) (id uint64)
}

type piece struct {
	id    uint64
	from  core.NodeID
	bytes int
	began core.Time
}

// Want puts somebody on the list who wants a piece of a node. Once it is their turn ask
// asks for it and gives the question's number; 0: it is not wanted any more.
func (l *Lane) Want(from core.NodeID, ask func(bytesMax int) (id uint64)) {
	l.waiting = append(l.waiting, want{from, ask})
}

// Run lets those ask whose turn it is, and gives when it is to be called again; 0: once a
// piece is done or wanted.
func (l *Lane) Run(now core.Time) core.Time {
	l.drop(func(p *piece) bool { return now-p.began >= lostFor })
	for len(l.waiting) > 0 {
		if at := max(l.restsTo, l.Limit.at); at > now {
			return at
		}
		size := l.Limit.Piece(min(most, max(least, Window/(len(l.waiting)+len(l.under)))))
		if l.bytes+size > Window {
			return l.under[0].began + lostFor
		}
		w := l.waiting[0]
		l.waiting = l.waiting[1:]
		if id := w.ask(size); id != 0 {
			l.under, l.bytes = append(l.under, piece{id, w.from, size, now}), l.bytes+size
		}
	}
	l.waiting = nil
	return 0
}

// Done says that a piece of so many bytes is on disk, or came to nothing; live: others'
// entries were written meanwhile.
func (l *Lane) Done(now core.Time, id uint64, bytes int, live bool) {
	l.drop(func(p *piece) bool {
		if p.id == id {
			l.Limit.Take(p.began, bytes)
			if live {
				l.restsTo = max(l.restsTo, now+now-p.began)
			}
		}
		return p.id == id
	})
}

// Lost says that a node does not answer what it was asked.
func (l *Lane) Lost(from core.NodeID) { l.drop(func(p *piece) bool { return p.from == from }) }

func (l *Lane) drop(over func(*piece) bool) {
	keep := l.under[:0]
	for i := range l.under {
		if p := l.under[i]; over(&p) {
			l.bytes -= p.bytes
		} else {
			keep = append(keep, p)
		}
	}
	l.under = keep
}

// Limit is how much may be copied in a time.
type Limit struct {
	BytesMax int // a second; 0: no limit
	at       core.Time
}

// Piece gives how much of so many bytes may be copied at once: what a second allows.
func (l *Limit) Piece(bytes int) int {
	if l.BytesMax > 0 {
		return min(bytes, l.BytesMax)
	}
	return bytes
}

// Take counts bytes and says when they may be copied: once those before them are due.
func (l *Limit) Take(now core.Time, bytes int) core.Time {
	if l.BytesMax <= 0 {
		return now
	}
	at := max(l.at, now)
	l.at = at + l.time(bytes)
	return at
}

// Back says that so many of the bytes that were counted are not copied.
func (l *Limit) Back(bytes int) {
	if l.BytesMax > 0 {
		l.at -= l.time(bytes)
	}
}

func (l *Limit) time(bytes int) core.Time {
	return core.Time(bytes) * core.Second / core.Time(l.BytesMax)
}
