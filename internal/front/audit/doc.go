// Package audit records administrative changes and failed logins. Front ends describe each of them as a [Record] and
// pass it to the node's [Log], which never blocks them. The log hands records to its subscribers. One of them is package
// store, which writes them to the file and the stream that the operator has configured.
//
// A request is described twice. Its front end knows who sent it and what it asked for, and the code that applies it
// reports what it has changed to the request's [Effects]. Only the first description exists for a refused request.
//
// Start with record.go, log.go and effects.go.
package audit
