package assign

import "slices"

// Simple is for members that share partitions: each partition has equally many members, as few as give every
// member a partition, and members have equally many partitions, or one more. What members have they keep as
// far as that allows. Members with different subscriptions are served topic by topic.
func Simple(topics []Topic, members []Member) []Set {
	order := inOrder(members)
	s := &simple{places: number(topics), members: members, has: make([][]int, len(members))}
	for _, m := range order {
		s.each(members[m].Has, func(t, n int) {
			if _, subscribed := slices.BinarySearch(members[m].Topics, t); subscribed {
				s.has[m] = append(s.has[m], n)
			}
		})
		slices.Sort(s.has[m])
	}
	if len(members) > 0 && alike(members) {
		var all []int
		for _, t := range members[0].Topics {
			for n := s.base[t]; n < s.base[t+1]; n++ {
				all = append(all, n)
			}
		}
		s.share(all, order)
	} else {
		for t, subs := range subscribers(len(topics), members, order) {
			all := make([]int, topics[t].Partitions)
			for i := range all {
				all[i] = s.base[t] + i
			}
			s.share(all, subs)
		}
	}
	return s.result()
}

type simple struct {
	*places
	members []Member
	has     [][]int // each member's partitions: those that it had, then those that it gets
	out     [][]int
}

// share distributes partitions, by ascending numbers, among members.
func (s *simple) share(parts, members []int) {
	if len(parts) == 0 || len(members) == 0 {
		return
	}
	sharing := (len(members) + len(parts) - 1) / len(parts)
	slots := sharing * len(parts)
	if s.out == nil {
		s.out = make([][]int, len(s.members))
	}
	free := make([]int, len(parts)) // how many members each partition still needs
	for i := range free {
		free[i] = sharing
	}
	given := make([][]int, len(members))
	room := make([]int, len(members))
	for i, m := range members {
		room[i] = slots / len(members)
		if i < slots%len(members) {
			room[i]++
		}
		from, _ := slices.BinarySearch(s.has[m], parts[0])
		for _, n := range s.has[m][from:] {
			if n > parts[len(parts)-1] {
				break
			}
			if at, ok := slices.BinarySearch(parts, n); ok && free[at] > 0 && len(given[i]) < room[i] {
				free[at]--
				given[i] = append(given[i], n)
			}
		}
	}
	s.rest(parts, free, given, room)
	for i, m := range members {
		s.out[m] = append(s.out[m], given[i]...)
	}
}

// rest gives what is free to members with room, to those without any partition first.
func (s *simple) rest(parts, free []int, given [][]int, room []int) {
	var poor, others []int
	for i := range given {
		switch {
		case len(given[i]) == 0 && room[i] > 0:
			poor = append(poor, i)
		case len(given[i]) < room[i]:
			others = append(others, i)
		}
	}
	waiting, first := append(poor, others...), 0
	for at, n := range parts {
		for i := first; i < len(waiting) && free[at] > 0; i++ {
			switch m := waiting[i]; {
			case len(given[m]) >= room[m]:
				if i == first {
					first++
				}
			case !slices.Contains(given[m], n): // who has it may share another one
				free[at]--
				given[m] = append(given[m], n)
			}
		}
	}
}

func (s *simple) result() []Set {
	out := make([]Set, len(s.members))
	topicOf := make([]int, s.count())
	for t := range s.topics {
		for n := s.base[t]; n < s.base[t+1]; n++ {
			topicOf[n] = t
		}
	}
	for m := range s.out {
		var parts []TopicPartitions
		slices.Sort(s.out[m])
		for _, n := range s.out[m] {
			t := topicOf[n]
			id, i := s.topics[t].ID, int32(n-s.base[t])
			if l := len(parts); l == 0 || parts[l-1].Topic != id {
				parts = append(parts, TopicPartitions{Topic: id})
			}
			last := &parts[len(parts)-1]
			last.Partitions = append(last.Partitions, i)
		}
		out[m] = SetOf(parts)
	}
	return out
}
