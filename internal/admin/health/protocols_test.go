package health

import _ "trine/tests/support/protocols"
