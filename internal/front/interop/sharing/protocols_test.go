package sharing

import _ "trine/tests/protocols"
