package amqp

import _ "trine/tests/protocols"
