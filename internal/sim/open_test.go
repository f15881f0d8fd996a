package sim

// openSeeds are seeds that still fail, with what is known of the reason. They are
// played all the same and what they find is printed; every other failure fails the
// test. Each is owed a mend, and then leaves this list.
var openSeeds = map[uint64]string{}

// openSlowReads are the liveness seeds in which one read exceeds its limit. Any other finding in them fails the test.
var openSlowReads = map[uint64]struct{ finding, reason string }{
	6375669: {"read on node 3, begun at 13.887s, took 5.559s",
		"with 29% packet loss, the read waits for retransmissions before and after the write timeout of 3 s"},
	70131707: {"read on node 2, begun at 13.432s, took 3.279s",
		"the stalled connection is idle for 5 s, so its detection starts shortly before the deadline"},
}
