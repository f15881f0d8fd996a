package health

import _ "trine/tests/protocols"
