package sharing

import _ "trine/tests/support/protocols"
