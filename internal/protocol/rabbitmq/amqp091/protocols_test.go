package amqp091

import _ "trine/tests/support/protocols"
