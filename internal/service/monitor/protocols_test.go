package monitor

import _ "trine/tests/support/protocols"
