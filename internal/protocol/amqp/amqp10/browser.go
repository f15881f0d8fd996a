package amqp10

func (l *outgoingLink) attachBrowser() {
	l.fail(notImplemented("distribution-mode copy is supported only by streams"))
}
