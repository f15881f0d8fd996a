package assign

import "slices"

// Uniform gives all members equally many partitions, or one more to some, and moves as few as that allows.
// Where members subscribe to different topics, it comes as close to that as their subscriptions let it.
func Uniform(topics []Topic, members []Member) []Set {
	if len(members) == 0 {
		return nil
	}
	p := number(topics)
	order := inOrder(members)
	u := &uniform{places: p, members: members, order: order, owner: noOwners(p.count()), owned: make([][]int, len(members))}
	u.keep()
	if alike(members) {
		u.equal()
	} else {
		u.before = slices.Clone(u.owner)
		u.subs = subscribers(len(topics), members, order)
		u.topicOf = make([]int, p.count())
		for t := range topics {
			for i := p.base[t]; i < p.base[t+1]; i++ {
				u.topicOf[i] = t
			}
		}
		u.fill()
		u.balance()
	}
	return p.sets(len(members), u.owner)
}

type uniform struct {
	*places
	members []Member
	order   []int
	owner   []int   // of each partition
	owned   [][]int // each member's partitions

	// for members with different subscriptions
	before  []int // the owners that there were
	subs    [][]int
	topicOf []int
	reached []int // of the last search
}

// keep begins with what members have and still subscribe to.
func (u *uniform) keep() {
	for _, m := range u.order {
		u.each(u.members[m].Has, func(t, n int) {
			if _, subscribed := slices.BinarySearch(u.members[m].Topics, t); subscribed && u.owner[n] == nobody {
				u.give(n, m)
			}
		})
		slices.Sort(u.owned[m])
	}
}

func (u *uniform) give(n, m int) {
	u.owner[n] = m
	u.owned[m] = append(u.owned[m], n)
}

// equal distributes all partitions among members with the same subscription.
func (u *uniform) equal() {
	var total int
	for _, t := range u.members[0].Topics {
		total += int(u.topics[t].Partitions)
	}
	least, more := total/len(u.members), total%len(u.members)
	quota := make([]int, len(u.members))
	// Those that have more already are the ones to keep more: nothing moves for that.
	for _, rich := range []bool{true, false} {
		for _, m := range u.order {
			if len(u.owned[m]) > least != rich {
				continue
			}
			if quota[m] = least; more > 0 {
				quota[m]++
				more--
			}
		}
	}
	for _, m := range u.order {
		for _, n := range u.owned[m][min(quota[m], len(u.owned[m])):] {
			u.owner[n] = nobody
		}
	}
	next := 0
	for _, t := range u.members[0].Topics {
		for n := u.base[t]; n < u.base[t+1]; n++ {
			if u.owner[n] != nobody {
				continue
			}
			for len(u.owned[u.order[next]]) >= quota[u.order[next]] {
				next++
			}
			u.give(n, u.order[next])
		}
	}
}

// fill gives each free partition to the subscriber that has the fewest.
func (u *uniform) fill() {
	for t, subs := range u.subs {
		for n := u.base[t]; n < u.base[t+1] && len(subs) > 0; n++ {
			if u.owner[n] == nobody {
				u.give(n, u.poorest(subs))
			}
		}
	}
}

func (u *uniform) poorest(ms []int) int {
	best := ms[0]
	for _, m := range ms {
		if len(u.owned[m]) < len(u.owned[best]) {
			best = m
		}
	}
	return best
}

// step is how a member can get a partition: one of a topic, from somebody else.
type step struct{ from, topic int }

// balance moves partitions from members that have many to those that have at least two fewer, if need be
// through others, until no such move is left. The sizes are then as even as the subscriptions let them be.
func (u *uniform) balance() {
	done := make([]bool, len(u.members)) // nobody who can be reached from here has two fewer
	came := make([]step, len(u.members))
	for {
		from := nobody
		for _, m := range u.order {
			if !done[m] && (from == nobody || len(u.owned[m]) > len(u.owned[from])) {
				from = m
			}
		}
		if from == nobody {
			return
		}
		to, reached := u.search(from, done, came)
		if to == nobody {
			for _, m := range reached {
				done[m] = true
			}
			continue
		}
		for to != from {
			s := came[to]
			u.move(s, to)
			to = s.from
		}
	}
}

// search finds the nearest member that has at least two partitions fewer, and of equally near ones that with
// the fewest. It writes into came how each member that it reached can get a partition.
func (u *uniform) search(from int, done []bool, came []step) (to int, reached []int) {
	reached = append(u.reached[:0], from)
	defer func() { u.reached = reached }()
	known, seen := make([]bool, len(u.members)), make([]bool, len(u.topics))
	known[from] = true
	most := len(u.owned[from]) - 2
	for begin := 0; begin < len(reached); {
		end := len(reached)
		for _, m := range reached[begin:end] {
			for _, n := range u.owned[m] {
				t := u.topicOf[n]
				if seen[t] {
					continue
				}
				seen[t] = true
				for _, o := range u.subs[t] {
					if !known[o] && !done[o] {
						known[o], came[o] = true, step{m, t}
						reached = append(reached, o)
					}
				}
			}
		}
		if begin = end; begin < len(reached) {
			if best := u.poorest(reached[begin:]); len(u.owned[best]) <= most {
				return best, reached
			}
		}
	}
	return nobody, reached
}

// move gives a member one partition of another's: rather one that had moved anyway.
func (u *uniform) move(s step, to int) {
	best, worth := nobody, -1
	for i, n := range u.owned[s.from] {
		if u.topicOf[n] != s.topic {
			continue
		}
		w := 1
		switch u.before[n] {
		case to:
			w = 2
		case s.from:
			w = 0
		}
		if w >= worth {
			best, worth = i, w
		}
	}
	n := u.owned[s.from][best]
	u.owned[s.from] = slices.Delete(u.owned[s.from], best, best+1)
	u.give(n, to)
}
