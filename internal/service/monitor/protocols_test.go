package monitor

import _ "trine/tests/protocols"
