// Package varint implements the positional encoding that packages journal and recovery use to store the types of
// package core. A value is a version byte followed by its fields in a fixed order: integers as varints (zigzag if
// signed), and strings and lists with a length prefix. Start with [Encoder] and [Decoder].
//
// Formats that need to gain fields use core/wire instead.
package varint
