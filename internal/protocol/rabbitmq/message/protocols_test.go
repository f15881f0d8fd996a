package message

import _ "trine/tests/protocols"
