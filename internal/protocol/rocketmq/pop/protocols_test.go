package pop

import _ "trine/tests/support/protocols"
