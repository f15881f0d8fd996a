package rocketmq

// forbiddenBroadcast reports whether a group has members in broadcast mode although its settings forbid that.
func (f *Front) forbiddenBroadcast(group string) bool {
	if f.groups.MayBroadcast(group) {
		return false
	}
	f.mu.RLock()
	defer f.mu.RUnlock()
	if g := f.members.groups[group]; g != nil {
		for _, nodes := range g.clients {
			for _, member := range nodes {
				return member.Model == "BROADCASTING" // all members of a group use the same model
			}
		}
	}
	return false
}
