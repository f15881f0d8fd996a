package topology

// Changed returns a channel that is closed at the next change of the view. Call it before reading the view.
func (v *View) Changed() <-chan struct{} {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.nextChange == nil {
		v.nextChange = make(chan struct{})
	}
	return v.nextChange
}

// advance records a change. The caller holds the write lock.
func (v *View) advance() {
	v.revision.Add(1)
	if v.nextChange != nil {
		close(v.nextChange)
		v.nextChange = nil
	}
}
