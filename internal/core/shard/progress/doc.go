// Package progress tells a link to another cluster which streams have changed since its last request.
//
//	Track ──changed──▶ [ oldest … newest ] ◀──walks back to its cursor── Report ──all is committed──▶ response
//
// The streams that this node leads, or has led, are ordered by their last change, so a report costs nothing for unchanged
// ones. Tracking begins with the first report. A report describes only committed entries, and only streams that this node
// is certain to lead: it knows all earlier commits, has any lease that the mode requires, and is not transferring the
// leadership. A report lists any other changed stream as not led, and wakes no unchanged one. A [Tracker] changes only
// in control steps.
package progress
