package group

import (
	"regexp"
	"strings"
	"testing"
)

func TestCommitWithAnEarlierEpochRequiresContinuousOwnership(t *testing.T) {
	scripts := map[string]string{
		"kept and lost partitions": twoConsumers + `
			FAILOVER
			COMMIT m generation=1 partition=1 => ok
			COMMIT m generation=1 partition=2 => FENCED
			COMMIT m generation=1 topic=unknown => FENCED
			COMMIT m generation=0 => FENCED
			COMMIT m generation=3 => FENCED
			COMMIT n generation=1 partition=2 => FENCED
			commit m generation=1 version=9 and-long => STALE_MEMBER_EPOCH, STALE_MEMBER_EPOCH`,
		"a partition that had another owner in between": twoConsumers + `
			heartbeat n epoch=-1 => epoch -1
			FAILOVER
			heartbeat m epoch=2 => epoch 3 t0123
			FAILOVER
			COMMIT m generation=1 partition=1 => ok
			COMMIT m generation=1 partition=2 => FENCED
			COMMIT m generation=2 partition=2 => FENCED
			COMMIT m generation=3 partition=2 => ok`,
		"a partition that is being revoked": `
			heartbeat m => epoch 1 t0123
			heartbeat m epoch=1 topics=t,u => epoch 2 t0123+u01
			heartbeat m epoch=2 topics= => epoch 2 none
			FAILOVER
			COMMIT m generation=1 => ok
			COMMIT m generation=1 topic=u => FENCED
			heartbeat m epoch=2 owns= topics=t => epoch 4 t0123
			COMMIT m generation=2 => FENCED`,
		"a static member that was replaced": `
			heartbeat m instance=i => epoch 1 t0123
			heartbeat m epoch=1 topics=t,u => epoch 2 t0123+u01
			heartbeat m epoch=-2 instance=i => epoch -2
			COMMIT m generation=1 => FENCED
			heartbeat o instance=i => epoch 3 t0123
			FAILOVER
			COMMIT m generation=1 => UNKNOWN_MEMBER_ID
			COMMIT o generation=2 => ok`,
		"a classic member": mixedGroup + `
			heartbeat n topics=u => epoch 3 u01
			join a version=3 topics=t instance=i => generation 3, range, leader none
			FAILOVER
			COMMIT a generation=2 partition=2 => ok
			COMMIT a generation=2 partition=0 => ILLEGAL_GENERATION`,
	}
	variants, commits := map[string]string{}, regexp.MustCompile(`COMMIT \w`)
	for name, script := range scripts {
		for failover, command := range map[string]string{"": "pass ms=1", " after a failover": "take-over"} {
			plain := strings.NewReplacer("FAILOVER", command, "COMMIT", "commit", "FENCED", "STALE_MEMBER_EPOCH")
			transactional := strings.NewReplacer("FAILOVER", command, "COMMIT", "send-offset", "FENCED", "ILLEGAL_GENERATION")
			variants[name+failover] = plain.Replace(commits.ReplaceAllString(script, "$0 version=9"))
			variants[name+" in a transaction"+failover] = transactional.Replace(script)
		}
	}
	play(t, variants)
}
