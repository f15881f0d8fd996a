package tier

import "trine/internal/front"

// Local returns a log that never uses the bucket, for background work and for callers that must not wait. Where the
// bucket would be needed, its results list the objects in ReadAnswer.Remote and Found.Remote.
func Local(log front.Log) front.Log {
	if l, ok := log.(tieredLog); ok {
		return l.Log
	}
	return log
}
