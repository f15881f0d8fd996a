package assign

// Range gives each member a contiguous range of each topic that it subscribes to. Where a topic's partitions
// do not divide evenly, the first members get one more. Topics with equally many partitions and the same
// subscribers are divided alike, so that one member has the same partitions of each.
func Range(topics []Topic, members []Member) []Set {
	p := number(topics)
	owner := noOwners(p.count())
	for t, subs := range subscribers(len(topics), members, inOrder(members)) {
		if len(subs) == 0 {
			continue
		}
		n := int(topics[t].Partitions)
		next := p.base[t]
		for i, m := range subs {
			size := n / len(subs)
			if i < n%len(subs) {
				size++
			}
			for range size {
				owner[next] = m
				next++
			}
		}
	}
	return p.sets(len(members), owner)
}
