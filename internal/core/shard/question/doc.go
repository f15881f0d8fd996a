// Package question carries a request from any front end to the front end on the node that leads a stream. It does not
// interpret the request, and sends it only once.
//
//	Ask ──▶ leader's node ──it is certain that it leads──▶ step.Turn.Questions ──▶ Answered ──▶ caller
//
// A leader that is cut off does not know that it has been replaced, so its front end is not asked. The questions about one
// stream stay in order.
package question
