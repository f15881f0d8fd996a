package socket

import (
	"sync"

	"trine/internal/util/memory"
)

// commonParts counts the references to data that is sent to many clients.
type commonParts struct {
	mu   sync.Mutex
	refs map[commonPart]int
}

// commonPart identifies the data of one call to ShareCommon.
type commonPart struct {
	budget *Budget
	start  *byte
	size   int
}

// ShareCommon is like Output.Share, for data that other connections may send too. It counts as memory.Responses only
// once, until the last of them has sent it. Call it with the lock held.
func ShareCommon(w Wire, b []byte) {
	w.Out().Share(b)
	c, ok := w.(*socket)
	if !ok || len(b) == 0 || c.out.held == closedOutput {
		return
	}
	part, m := commonPart{c.s.o.Budget, &b[0], len(b)}, c.out.ensureHeld()
	part.addReferences(1)
	m.common = append(m.common, part)
	m.attached += part.size
}

func (p commonPart) addReferences(n int) {
	all := &p.budget.common
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.refs == nil {
		all.refs = map[commonPart]int{}
	}
	if all.refs[p] == 0 {
		p.budget.account.Add(memory.Responses, p.size)
	}
	all.refs[p] += n
	if all.refs[p] == 0 {
		delete(all.refs, p)
		p.budget.account.Add(memory.Responses, -p.size)
	}
}

// releaseCommon releases the oldest n common parts, which include all that were taken.
func (m *outputMemory) releaseCommon(n int) {
	for _, p := range m.common[:n] {
		m.attached -= p.size
		p.addReferences(-1)
	}
	clear(m.common[:n])
	m.common, m.commonTaken = m.common[n:], 0
}
