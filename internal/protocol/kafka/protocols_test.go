package kafka

import _ "trine/tests/support/protocols"
