// Package ctxtime provides a [Sleep] that a context can interrupt.
package ctxtime
