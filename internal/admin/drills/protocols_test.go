package drills

import _ "trine/tests/support/protocols"
