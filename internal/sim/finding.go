package sim

import "fmt"

// Class says what kind of harm a Finding is, so that a test can ask for the one that
// a planted bug must do.
type Class string

// The classes.
const (
	Lost       Class = "acknowledged and lost"
	Taken      Class = "served and gone"
	Repeated   Class = "stands twice"
	Reordered  Class = "out of order"
	CameAgain  Class = "came again"
	Differs    Class = "copies differ"
	WentBack   Class = "applied and taken back"
	TwoLeaders Class = "two leaders in one epoch"
	Refused    Class = "refused"
	Silent     Class = "not answered"
	Stuck      Class = "does not serve again"
	Foreign    Class = "never written"
	Untold     Class = "damage not reported"
	Misled     Class = "status is wrong"
	Ended      Class = "panic"
	Outdated   Class = "confirmed change not seen"

	Unavailable     Class = "unavailable despite a healthy majority"
	Restless        Class = "leaderships keep moving"
	LongStep        Class = "a step grows with the data"
	UnpredictedStop Class = "stopped without warning"
	UnpredictedLoss Class = "lost messages without warning"

	HeldBack     Class = "a slow node holds the others back"
	Misjudged    Class = "a healthy node is demoted"
	BelowMinimum Class = "acknowledged by too few replicas"

	FalseAlarm  Class = "status is not OK although nothing is wrong"
	Unexplained Class = "status does not explain a blocked client"

	Torn        Class = "part of a transaction is missing"
	Uncommitted Class = "read and not committed"

	Unstored      Class = "neither on a disk nor in the bucket"
	DeletedListed Class = "listed object deleted"

	Premature Class = "expired or delivered early"
	Overdue   Class = "timer has stopped"

	Thinned Class = "a move has removed a copy"
	Crowded Class = "a move has filled a disk"
)

// Finding is one thing that must not be.
type Finding struct {
	Class Class
	Text  string
}

func (f Finding) String() string { return fmt.Sprintf("%s: %s", f.Class, f.Text) }

func found(c Class, format string, args ...any) Finding {
	return Finding{c, fmt.Sprintf(format, args...)}
}
