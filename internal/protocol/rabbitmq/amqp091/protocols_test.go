package amqp091

import _ "trine/tests/protocols"
