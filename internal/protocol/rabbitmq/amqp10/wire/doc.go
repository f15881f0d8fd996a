// Package wire encodes and decodes the frames of AMQP 1.0: the frame header, the performatives of part 2 of the
// standard, and the SASL frames of part 5. Package amqp10 uses it, and package encoding provides the type system.
//
// To read a frame, call [Cut], then [Frame.Performative], and pass the fields to the Parse method of the type that the
// descriptor names. Parsed values refer to the frame's bytes. To write a frame, call [AppendFrame].
package wire
