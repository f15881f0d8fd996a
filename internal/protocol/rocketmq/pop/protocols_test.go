package pop

import _ "trine/tests/protocols"
