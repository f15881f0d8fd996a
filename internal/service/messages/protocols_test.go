package messages

import _ "trine/tests/support/protocols"
