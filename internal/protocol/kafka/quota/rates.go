package quota

import (
	"net/netip"

	"trine/internal/core"
)

// Mutate counts partitions that a client makes or removes. It may do so at once as many as its
// quota lets it in 11 seconds, and one request may go beyond that; then it waits until it has
// made up for it. strict: more is refused until then, else it is done and the client waits after.
func (b *Book) Mutate(now core.Time, user, client string, partitions int, strict bool) (refused bool,
	wait core.Time) {
	if !b.Some() {
		return false, 0
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	most, to, is := b.limit(Mutated, user, client)
	if !is {
		return false, 0
	}
	left := b.meter(now, to).draw(now, most)
	if *left >= 0 || !strict {
		*left -= float64(partitions)
		if strict || *left >= 0 {
			return false, 0
		}
	}
	return strict, core.Time(min(-*left/most*float64(core.Second), float64(waitMax)))
}

// draw gives what may be drawn now: it is filled up at a rate of most a second, and holds as
// much as comes in all samples.
func (m *meter) draw(now core.Time, most float64) *float64 {
	full := most * samples
	if m.drawn == 0 {
		m.left = full
	}
	m.left = min(full, m.left+most*float64(now-m.drawn)/float64(core.Second))
	m.drawn, m.second = now, int64(now/core.Second)
	return &m.left
}

// connectWaitMax bounds how long a connection is left waiting that comes too soon.
const connectWaitMax = core.Second

// Connect counts a connection from an address. One that comes too soon is not counted, and shall
// be ended without a word after the time that is given; 0: it is welcome.
func (b *Book) Connect(now core.Time, from netip.Addr) core.Time {
	if !b.Some() {
		return 0
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	name := from.Unmap().String()
	for _, n := range []*string{&name, nil} {
		d := b.known[keyOf([]part{{ipType, n}})]
		if d == nil {
			continue
		}
		if most, ok := d.Values[string(Created)]; ok {
			m := b.meter(now, account{kind: Created, client: name})
			wait := m.use(now, 1, most)
			if wait > 0 {
				m.used[m.second%samples]--
			}
			return min(wait, connectWaitMax)
		}
	}
	return 0
}
