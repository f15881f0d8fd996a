// Package english formats numbers, plurals and lists for messages that people read.
package english
