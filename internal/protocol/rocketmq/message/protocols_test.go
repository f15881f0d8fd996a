package message

import _ "trine/tests/support/protocols"
