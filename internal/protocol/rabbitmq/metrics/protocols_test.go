package metrics

import _ "trine/tests/protocols"
