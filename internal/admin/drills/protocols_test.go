package drills

import _ "trine/tests/protocols"
