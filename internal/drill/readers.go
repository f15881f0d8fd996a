package drill

import "time"

// reader is a consumer that reads while the load runs. It is owed what was acknowledged
// and has not come to it yet.
type reader struct {
	came  map[message]bool
	owed  map[message]time.Duration // since when
	waits []wait

	deliveries []time.Duration // when it received a message for the first time
}

// wait is how long an acknowledged message was on its way to a reader.
type wait struct{ at, long time.Duration }

// Readers names the consumers that read during the load, before it begins.
func (l *Ledger) Readers(names ...string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.readers = map[string]*reader{}
	for _, n := range names {
		l.readers[n] = &reader{came: map[message]bool{}, owed: map[message]time.Duration{}}
	}
}

// Came notes that a reader was given a message of this run.
func (l *Ledger) Came(name string, body []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	p, seq, ours := l.whose(body)
	r := l.readers[name]
	if r == nil || !ours {
		return
	}
	m := message{p, seq}
	if since, owed := r.owed[m]; owed {
		r.waits = append(r.waits, wait{l.Now(), l.Now() - since})
		delete(r.owed, m)
	}
	if !r.came[m] {
		r.deliveries = append(r.deliveries, l.Now())
	}
	r.came[m] = true
}

// owe notes that readers may expect an acknowledged message; the caller holds mu.
func (l *Ledger) owe(m message, at time.Duration) {
	for _, r := range l.readers {
		if !r.came[m] {
			r.owed[m] = at
		}
	}
}

// Behind says that a reader still lacks a message that was acknowledged so long ago.
func (l *Ledger) Behind(age time.Duration) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := l.Now()
	for _, r := range l.readers {
		for _, since := range r.owed {
			if now-since > age {
				return true
			}
		}
	}
	return false
}

// Waited gives the longest time that a message was on its way to each reader in a window
// that has just ended. What did not come in all that time is not waited for any more.
func (l *Ledger) Waited(w Window) map[string]time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	longest := map[string]time.Duration{}
	for name, r := range l.readers {
		var most time.Duration
		for _, one := range r.waits {
			if one.at >= w.Fault && one.at <= w.End {
				most = max(most, one.long)
			}
		}
		for m, since := range r.owed {
			if most = max(most, w.End-since); w.End-since > answerMax {
				delete(r.owed, m)
			}
		}
		longest[name] = most
	}
	return longest
}
