package messages

import _ "trine/tests/protocols"
