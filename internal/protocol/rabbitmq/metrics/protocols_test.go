package metrics

import _ "trine/tests/support/protocols"
