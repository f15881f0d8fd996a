// Package forecast computes whether a stream serves clients now, and what it would lose if some nodes failed. Status,
// the health checks and the console report its results, and the simulator compares them with what then happens.
//
// Start with [Outlook], which is a view of the nodes. [Outlook.Forecast] answers for one set of failed nodes, and
// [Outlook.Promise] summarizes how many failures a stream tolerates. A result must never claim more safety than there
// is, so missing information counts against the stream.
package forecast
