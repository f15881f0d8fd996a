// Package report describes Kafka requests and responses for the audit log and the event log.
//
// A [Lister] returns the changes that an administrative request asks for, and [Results] finds their outcomes in the
// response. [FirstRefusal] finds the error that an operator should learn of. Both read responses by reflection, so a new
// type of request needs only a Lister, and only if it changes something.
//
// The package has no state. An audit record never contains a response's error message, which can quote a secret.
package report
