package peerwire

// ProbeMode specifies whether the connections of a link carry a probe before they are used. The values are on the wire.
//
// A probe follows the Hellos and precedes the go frame: the caller sends core.ProbeBytes, and the other side then
// sends as many.
type ProbeMode uint8

// The values of ProbeMode. The answer to a Hello with ForControl decides, and each Hello with ForBulk repeats it.
const (
	ProbeUnsupported ProbeMode = iota // the sender's release has no probes
	ProbeOptional                     // the sender does not need a probe
	ProbeRequired                     // the sender's last link to this peer stalled or timed out
	ProbeSuspended                    // links stall despite probes, so the sender accepts none for a while
)
