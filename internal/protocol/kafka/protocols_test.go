package kafka

import _ "trine/tests/protocols"
