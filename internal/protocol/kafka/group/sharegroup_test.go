package group

import "testing"

const (
	// sharing has the member m, which reads the topic u.
	sharing = `
		share m topics=u => epoch 1 none every 200ms; initialize u0 u1 in epoch 1
		answer
		share m epoch=1 => epoch 2 u01`
	emptyShareGroup = sharing + `
		share m epoch=-1 => epoch -1`
)

func TestShareGroupAssignsInitializedPartitions(t *testing.T) {
	play(t, map[string]string{
		"refused heartbeats create no group": `
			share m => INVALID_REQUEST
			share m epoch=1 => GROUP_ID_NOT_FOUND
			details => {GROUP_ID_NOT_FOUND ErrorMessage:Share group g not found.}
			hold
			share m topics=t
			written refused => m: NOT_COORDINATOR
			shares => GROUP_ID_NOT_FOUND: Group g not found.
			reads => none`,
		"groups of other types stay apart": sharing + `
			join a => INCONSISTENT_GROUP_PROTOCOL
			heartbeat n => GROUP_ID_NOT_FOUND
			heartbeat n group=h => epoch 1 t0123
			share n topics=t group=h => GROUP_ID_NOT_FOUND
			shares group=h => GROUP_ID_NOT_FOUND: Group h is not a share group.
			list type=share => g Stable`,
		"members are validated": "config group.share.max.size=2" + sharing + `
			share n epoch=2 => UNKNOWN_MEMBER_ID
			share n topics=u => epoch 3 u1
			share o topics=u => GROUP_MAX_SIZE_REACHED
			share m epoch=3 => FENCED_MEMBER_EPOCH
			details => {FENCED_MEMBER_EPOCH ErrorMessage:The share group member has a greater member epoch (3) than the one known by ` +
			`the group coordinator (2). The member must abandon all its partitions and rejoin.}
			share m epoch=1 => epoch 3 u0
			share m epoch=1 => FENCED_MEMBER_EPOCH
			share m epoch=2 => epoch 3
			share m epoch=3 topics=u => epoch 3 u0
			share m topics=u => epoch 3 u0`,
		"members are described": sharing + `
			share m epoch=2 rack=r => epoch 2
			details => {MemberID:m MemberEpoch:2 HeartbeatIntervalMillis:5000}
			share n topics=u => epoch 3 u1
			share n epoch=3 topics= => epoch 4 none
			take-over
			shares => Stable in epoch 4, m@2, n@4
			details => {Groups:[{GroupID:g GroupState:Stable GroupEpoch:4 AssignmentEpoch:4 Assignor:simple Members:[` +
			`{MemberID:m RackID:r MemberEpoch:2 ClientID:c ClientHost:/h SubscribedTopicNames:[u] ` +
			`Assignment:{TopicPartitions:[{TopicID:u Topic:u Partitions:[0 1]}]}} ` +
			`{MemberID:n MemberEpoch:4 ClientID:c ClientHost:/h SubscribedTopicNames:[] Assignment:{TopicPartitions:[]}}]}]}
			reads => u01`,
		"more members than partitions share them": sharing + `
			share n topics=u => epoch 3 u1
			share o topics=u => epoch 4 u0`,
		"a failed initialization is repeated": `
			share m topics=u => epoch 1 none every 200ms; initialize u0 u1 in epoch 1
			share m epoch=1 => epoch 1 every 200ms
			answer lost
			share m epoch=1 => epoch 1 every 200ms; initialize u0 u1 in epoch 1
			answer count=1
			records => 5
			share m epoch=1 => epoch 1 every 200ms; initialize u0 u1 in epoch 1
			answer codes=15
			share m epoch=1 => epoch 2 u1 every 200ms; initialize u0 in epoch 2
			answer
			share m epoch=2 => epoch 3 u01`,
		"new partitions are added, and deleted topics forgotten": sharing + `
			share m epoch=2 topics=t => epoch 3 none every 200ms; initialize t0 t1 t2 t3 in epoch 3
			answer
			share m epoch=3 => epoch 4 t0123
			share m epoch=4 => epoch 4
			topic u partitions=0
			topic t partitions=5
			share m epoch=4 => epoch 5 every 200ms; initialize t4 in epoch 5
			answer
			reads => t01234
			topic t partitions=4
			share m epoch=5 => epoch 6
			share m epoch=6 => epoch 6`,
		"sessions follow the group's settings": sharing + `
			group-setting share.session.timeout.ms value=2000
			group-setting share.heartbeat.interval.ms value=100
			share m epoch=2 => epoch 2 every 100ms
			pass ms=1999
			take-over
			pass ms=1999
			list => g Stable
			pass ms=1
			shares => Empty in epoch 3`,
	})
}

func TestOffsetsOfAnEmptyShareGroupCanBeChanged(t *testing.T) {
	play(t, map[string]string{
		"requests are validated": sharing + `
			commit x group=h => ok
			alter-shares => NON_EMPTY_GROUP
			delete-shares => NON_EMPTY_GROUP
			delete => NON_EMPTY_GROUP
			alter-shares group= => INVALID_GROUP_ID
			delete-shares group= => INVALID_GROUP_ID
			alter-shares group=h => GROUP_ID_NOT_FOUND
			delete-shares group=h => GROUP_ID_NOT_FOUND
			delete-shares group=i => GROUP_ID_NOT_FOUND`,
		"a reset creates the group": `
			alter-shares of=t034+x0+u1 => initialize t0@7 t3@7 u1@7 in epoch 0
			answer codes=0,15 => t0 ok, t3 COORDINATOR_NOT_AVAILABLE, t4 UNKNOWN_TOPIC_OR_PARTITION, x0 UNKNOWN_TOPIC_OR_PARTITION, u1 ok
			take-over
			reads => t0+u1
			shares => Empty in epoch 0
			alter-shares of=t1 => initialize t1@7 in epoch 0
			answer => t1 ok
			reads => t01+u1
			records => 2
			alter-shares of=t1 => initialize t1@7 in epoch 0
			answer => t1 ok
			records => 0`,
		"a failed reset creates no group": `
			alter-shares partition=-1 => t-1 UNKNOWN_TOPIC_OR_PARTITION
			list => none
			alter-shares => initialize t0@7 in epoch 0
			answer lost => t0 COORDINATOR_NOT_AVAILABLE
			list => none`,
		"a refused heartbeat does not interrupt a reset": `
			alter-shares => initialize t0@7 in epoch 0
			share m epoch=1 => GROUP_ID_NOT_FOUND
			answer => t0 ok`,
		"offsets are deleted by topic": emptyShareGroup + `
			delete-shares topics=t,x => t UNKNOWN_TOPIC_OR_PARTITION, x UNKNOWN_TOPIC_OR_PARTITION
			details => {Topics:[{Topic:t TopicID:t UNKNOWN_TOPIC_OR_PARTITION ErrorMessage:There is no offset information to delete.} ` +
			`{Topic:x UNKNOWN_TOPIC_OR_PARTITION ErrorMessage:This server does not host this topic-partition.}]}
			alter-shares => initialize t0@7 in epoch 3
			answer => t0 ok
			delete-shares topics=t,u => delete t0 u0 u1 in epoch 3
			answer codes=0,16,15 => t ok, u NOT_COORDINATOR
			reads => u01
			delete-shares topics=u => delete u0 u1 in epoch 3
			answer => u ok
			take-over
			reads => none`,
		"the group is deleted after its offsets": emptyShareGroup + `
			delete => delete u0 u1 in epoch 3
			answer lost => COORDINATOR_NOT_AVAILABLE
			delete => delete u0 u1 in epoch 3
			answer => ok
			list => none
			take-over
			list => none`,
		"a member that joins during the deletion gets new offsets": emptyShareGroup + `
			delete => delete u0 u1 in epoch 3
			share n topics=u => epoch 4 u01
			answer => NON_EMPTY_GROUP
			share n epoch=4 => epoch 4 every 200ms; initialize u0 u1 in epoch 4`,
		"states are restored after a deletion with an unknown outcome": emptyShareGroup + `
			delete => delete u0 u1 in epoch 3
			answer lost => COORDINATOR_NOT_AVAILABLE
			share n topics=u => epoch 4 u01; initialize u0 u1 in epoch 4
			answer codes=0,15
			share n epoch=4 => epoch 4; initialize u0 u1 in epoch 4
			answer
			share n epoch=4 => epoch 4`,
		"a new coordinator restores states": emptyShareGroup + `
			take-over
			share n topics=u => epoch 4 u01; initialize u0 u1 in epoch 4
			answer
			share n epoch=4 => epoch 4`,
		"a partial deletion is recorded": emptyShareGroup + `
			delete => delete u0 u1 in epoch 3
			answer codes=0,15 => COORDINATOR_NOT_AVAILABLE
			reads => u1`,
		"a reset waits for the deletion of the group": emptyShareGroup + `
			delete => delete u0 u1 in epoch 3
			alter-shares x
			answer => ok; initialize t0@7 in epoch 0
			answer => x: t0 ok
			reads => t0`,
		"a deletion of offsets waits for it too": emptyShareGroup + `
			delete => delete u0 u1 in epoch 3
			delete-shares x topics=u
			answer => ok; x: GROUP_ID_NOT_FOUND`,
	})
}
